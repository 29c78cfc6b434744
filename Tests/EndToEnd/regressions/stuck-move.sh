#!/usr/bin/env bash
# A host that is reachable but can't create replicas must not keep their groups in a move forever.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/../lib.sh"
has_moves() { [ "$(get "$(url 1)/placement" | jq '.moves | length')" = "$1" ]; }

start_all
wait_ready
get -X PUT "$(url 1)/ns/s[1-4]" --json '{"shards":2}' >/dev/null
get -X PATCH "$(url 1)/placement" --json '{"paused":true}' >/dev/null
start 4 --join "$(url 1)" --as host
NODES=4 wait_ready
touch "$WORK/n4/groups"
get -X PATCH "$(url 1)/placement" --json '{"paused":false}' >/dev/null
check "replicas begin to move to the host" within 15 has_moves 2
check "the moves are undone" within 60 has_moves 0
same "so it has no replica" 0 "$(get "$(url 1)/placement" | jq '.nodes[3].replicas')"
check "and the log says why" grep -q 'the new replica on n4 does not start' "$WORK"/n[123].log
