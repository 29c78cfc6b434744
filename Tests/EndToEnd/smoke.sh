#!/usr/bin/env bash
# The basics on three real nodes: keys, a watch, a lock, failover, a restart from disk and a clean shutdown.
# .ci/test runs this with a debug build, so it needs no root and has no tight deadlines.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
parley() { "$PARLEY_BIN" "$1" --endpoints "$(endpoints)" "${@:2}"; }
start_all
wait_ready

revision=$(get -X PUT "$(url 1)/kv/greeting" -d hello | jq -e .revision)
for i in $NODES; do same "n$i reads the write" hello "$(get "$(url "$i")/kv/greeting")"; done
parley put greeting again >/dev/null
same "the command line reads its write" again "$(parley get greeting)"
same "a watch reports the change" "put greeting" \
    "$(get "$(url 2)/watch?key=greeting&from=$((revision + 1))&max=1" | jq -r '.events[] | "\(.type) \(.key)"')"

token=$(get -X POST "$(url 2)/locks/deploy/acquire?owner=alice&ttl=10m" | jq -e .token)
same "a lock has one holder" 409 "$(status -X POST "$(url 3)/locks/deploy/acquire?owner=bob&ttl=10m&wait=0s")"

first=$(leader)
survivor=$((first % 3 + 1))
end KILL "$first"
second=$(leader)
check "another node takes over from a killed leader" test -n "$second" -a "$second" != "$first"
same "and accepts writes" 201 "$(status -X PUT "$(url "$survivor")/kv/after?timeout=10s" -d failover)"
start "$first"
wait_ready
same "the old leader catches up" failover "$(get "$(url "$first")/kv/after")"

for i in $NODES; do end KILL "$i"; done
start_all
wait_ready
same "keys survive a crash of all nodes" "again failover" "$(parley get greeting) $(parley get after)"
same "and so does the lock" "$token" "$(get "$(url 1)/locks/deploy" | jq .holder.token)"

for i in $NODES; do
    end TERM "$i"
    same "n$i exits with 0 on SIGTERM" 0 "$STATUS"
done
