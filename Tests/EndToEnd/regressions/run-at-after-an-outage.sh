#!/usr/bin/env bash
# A task with run_at is due at that time of day, even if the cluster was down for a while before it.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
NODES=1
start 1
wait_ready
due=$(($(date +%s) + 18))
get -o /dev/null "$(url 1)/tasks" --json "{\"kind\":\"noon\",\"run_at\":\"$(date -u -d "@$due" +%FT%TZ)\"}"
end KILL 1
sleep 12
start 1
wait_ready
same "the task is claimed" noon "$(get -m 25 -X POST "$(url 1)/tasks/claim?worker=w&kinds=noon&wait=20s" | jq -r .kind)"
late=$(($(date +%s) - due))
check "and the outage of 12 s did not delay it ($late s late)" test "$late" -le 4
