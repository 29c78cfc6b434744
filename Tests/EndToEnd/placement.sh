#!/usr/bin/env bash
# Automatic placement on six nodes in three zones: balancing, zones, drain and repair. Then idle groups quiesce and wake.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
zones=(- a a b b c c)
up() { if [ "$1" -le 3 ]; then start "$1" --zone "${zones[$1]}"; else start "$1" --zone "${zones[$1]}" --join "$(url 1)" --as host; fi; }
parley() { PARLEY_ENDPOINTS=$(url 1) "$PARLEY_BIN" "$@"; }
call() { curl -s -m 15 "$@"; }
code() { call "$@" | jq -r .code; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
loads() { call "$(url 1)/placement" | jq -r '[.nodes[].replicas, (.moves | length)] | join(" ")'; }
has_loads() { [ "$(loads)" = "$* 0" ]; }
finds() { call "$(url 1)/doctor" | jq -e --arg code "$1" 'any(.findings[]; .code == $code)' >/dev/null; }
has_moved() { grep -qs "moving a replica from $1 .*($2)" "$WORK"/n[123].log; }
has_all_keys() { [ "$(call "$(url 1)/ns/s[0-3]/kv?count" | jq .count | xargs)" = "50 50 50 50" ]; }
quiescent() { call "$(url "$1")/metrics" | sed -n 's/^parley_namespace_replicas_quiescent //p'; }
has_quiescent() { [ "$(quiescent "$1")" = "$2" ]; }

check "an invalid zone is rejected" grep -q -- '--zone must' <("$PARLEY_BIN" serve --name x --data-dir "$WORK/x" --zone 'a//b' 2>&1 || true)
for i in 1 2 3; do up "$i"; done
wait_ready
for name in s0 s1 s2 s3; do
    parley ns create $name >/dev/null
    seq 50 | sed 's/.*/{"key":"k&","value":"v"}/' | parley import --ns $name - >/dev/null
done
check "the doctor reports a quorum in one zone" within 10 finds shared_zone
same "the last possible node can't be drained" unsafe_membership "$(code -X PATCH "$(url 1)/members/n1" --json '{"drain":true}')"

parley placement set --pause >/dev/null
for i in 4 5 6; do up "$i" && within 30 is_ready "$i"; done
sleep 4
check "nothing moves while placement is paused" has_loads 4 4 4 0 0 0
check "and the doctor says so" finds placement_blocked
parley placement set --resume --repair-after 2s >/dev/null
check "then the replicas spread over the new nodes" within 60 has_loads 2 2 2 2 2 2
same "with one in each zone" true "$(parley ns list | jq 'all(.items[]; [.nodes[][1:] | tonumber + 1 | . / 2 | floor] == [1, 2, 3])')"
check "the log gives the reason" has_moved 'n[12]' zone

check "a drain waits until the node is empty" parley members drain n6
check "its replicas stay in their zone" within 5 has_loads 2 2 2 2 4 0
same "a draining node takes no replica" invalid "$(code -X PUT "$(url 1)/ns/t" --json '{"nodes":["n6"]}')"
parley members drain n6 --cancel >/dev/null
check "until the drain is cancelled" within 60 has_loads 2 2 2 2 2 2

end KILL 4
check "a dead node's replicas are rebuilt" within 60 has_loads 2 2 4 0 2 2
check "for that reason" has_moved n4 repair
up 4
check "it takes replicas again when it returns" within 60 has_loads 2 2 2 2 2 2
check "no key was lost" has_all_keys
parley members remove n6 >/dev/null
check "removing a running node drains it first" within 5 has_loads 2 2 2 2 4
end KILL 6
for body in '{}' '{"repair_after":"0s"}' '{"paused":"no"}'; do same "the settings $body" invalid "$(code -X PATCH "$(url 1)/placement" --json "$body")"; done

check "idle groups quiesce" within 30 has_quiescent 5 4
check "a bounded stale read still works" grep -q '"count"' <<<"$(call "$(url 5)/ns/s0/kv?count&max_lag=500ms")"
check "and wakes only its group" has_quiescent 5 3
parley placement set --repair-after 1h >/dev/null
leader=$(call "$(url 1)/ns/s1/leader" | jq -r .name | tr -d n)
other=$(parley ns show s1 | jq -r --arg leader "n$leader" '.nodes - [$leader] | .[0][1:]')
within 30 has_quiescent 5 4
signal STOP "$leader"
check "a quiescent group replaces a frozen leader when it is needed" grep -q '"count"' <<<"$(call "$(url "$other")/ns/s1/kv?count&timeout=4s")"
signal CONT "$leader"
