#!/usr/bin/env bash
# A WAL segment is truncated, as by an interrupted copy. The node must not vote as if the lost entries had never been
# acknowledged.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
start_all
wait_ready
end KILL 3
head -c 30000 /dev/zero | tr '\0' x >"$WORK/value"
get -X PUT "$(url 1)/kv/k/[1-200]" --data-binary "@$WORK/value" >/dev/null
end KILL 1
end KILL 2
segments=("$WORK"/n2/log/*.log)
check "the last segment is longer than what will remain of it" test "$(stat -c %s "${segments[-1]}")" -gt 1000000
truncate -s 1000000 "${segments[-1]}"

start 2
start 3
sleep 4 # long enough for an election
status "$(url 3)/kv?count&timeout=3s" >/dev/null
start 1
wait_ready
same "all acknowledged keys are there" 200 "$(get "$(url 1)/kv?count" | jq .count)"
