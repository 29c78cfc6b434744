#!/usr/bin/env bash
# Nodes of two releases side by side: --max-level stands for the earlier one, which holds the cluster back. Then all
# three read the newest level, and the data folders say so. A real earlier release is tried by compat.sh.
. "$(dirname "$0")/lib.sh"

level() { get "$(url "$1")/cluster" | jq .level; }
have() { local i; for i in $NODES; do [ "$(level "$i")" = "$1" ] || return 1; done; }
formats() { grep -h '^format' "$WORK"/n?/identity | sort -u; }
level_is_written() { [ "$(formats)" = "format 2" ] && [ "$(cat "$WORK"/n?/identity | grep -cx "level $NEWEST_LEVEL")" = 3 ]; }

start 1 && start 2 && start 3 --max-level 5
wait_ready
get -X PUT "$(url 1)/kv/a" -d 1 >/dev/null
sleep 2.5 # the leader looks once a second
check "one node at the previous level holds all back" have 5
same "and the cluster says for whom it waits" '["n3"]' "$(get "$(url 1)/cluster" | jq -c .level_waits_for)"
same "versions are shown" 3 "$(get "$(url 2)/members" | jq -r '.items[].version' | grep -c "^[0-9]")"
same "and the data directories have that level" "level 5" "$(grep -h '^level' "$WORK"/n?/identity | sort -u)"
namespace_has() { [ "$(get "$(url 1)/ns/solo/cluster" | jq .level)" = "$1" ]; }
get -X PUT "$(url 1)/ns/solo" --json '{"nodes":["n1"]}' >/dev/null
get -X PUT "$(url 1)/ns/solo/kv/a?timeout=10s" -d 1 >/dev/null
check "a namespace on a newer node stays at that level" namespace_has 5

end TERM 3
start 3
wait_ready
check "when it reads more, all agree within seconds" within 10 have "$NEWEST_LEVEL"
check "and every folder says what it may hold" within 10 level_is_written
check "the namespace follows" within 10 namespace_has "$NEWEST_LEVEL"

end_all
start_all
wait_ready
same "the level outlasts a restart" "$NEWEST_LEVEL" "$(level 2)"
same "and so do the data" 1 "$(get "$(url 3)/kv/a")"

end TERM 1
start 1 --max-level 5
check "--max-level below the data's level causes a warning" within 10 grep -q "max-level 5 cannot lower" "$WORK/n1.log"

end KILL 1
sed -i 's/^level .*/level 99/' "$WORK/n1/identity"
start 1
wait "${PID[1]}" && STATUS=0 || STATUS=$?
unset 'PID[1]'
same "an identity that was edited is refused" 1 "$STATUS"
check "by name" grep -q "identity is damaged: its checksum is wrong" "$WORK/n1.log"

"$PARLEY_BIN" serve --name x --data-dir "$WORK/x" --max-level 99 2>"$WORK/said" && STATUS=0 || STATUS=$?
same "a level that nobody knows is a wrong option" 2 "$STATUS"
check "and the answer says which there are" grep -q "this release supports 5 to" "$WORK/said"
check "a level below 5 is refused" exits_with 2 "$PARLEY_BIN" serve --name x --data-dir "$WORK/x" --max-level 4
check "with the upgrade step" says "stop all nodes" "$PARLEY_BIN" serve --name x --data-dir "$WORK/x" --max-level 4
