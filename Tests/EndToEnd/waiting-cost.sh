#!/usr/bin/env bash
# A put beside 10,000 idle long polls or watches costs the node at most 1.2 times the CPU time of a put without them.
# Needs an optimised program. WAITERS and PUTS set the sizes.
# shellcheck source=Tests/EndToEnd/lib.sh
source "$(dirname "$0")/lib.sh"
NODES=1
count=${WAITERS:-10000}
ulimit -n $((count + 2000))
start 1 --max-connections $((count + 1000))
wait_ready
get -X PUT "$(url 1)/groups/g" >/dev/null
get -X POST "$(url 1)/groups/g/join?worker=w&ttl=1h" >/dev/null
task=$(get "$(url 1)/tasks" --json '{"kind":"never"}' | jq -r .id)

for request in 'GET /kv?prefix=w/{n}/&wait=2m&after={revision}' 'GET /kv/w/{n}?wait=2m&after={revision}' \
    'GET /watch?prefix=w/{n}/' "GET /tasks/$task?wait=2m" 'GET /groups/g/assignment?worker=w&after=9000000000000000000&wait=2m' \
    'GET /inbox/n1?wait=2m'; do
    percent=$(python3 "$(dirname "$0")/waiting.py" cost "$PORT" "${PID[1]}" "$count" "$request")
    check "a put costs $percent % beside $count times $request" test "$percent" -le 120
done
