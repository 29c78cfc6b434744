#!/usr/bin/env bash
# The cable of a client's machine is pulled, so nothing tells that its connections have ended. What it held ends a few seconds
# after its time to live, and the lock that it waited for goes to the next in line.
. "$(dirname "$0")/machines.sh"
NODES=1
start 1
wait_ready
a=$(url 1)
from_there() { nsenter -n -t "${PID[machine]}" curl -sN -X POST "$a$2" >/dev/null & PID[$1]=$!; }
lease_is() { [ "$(status "$a/leases/held")" = "$1" ]; }
in_line() { [ "$(get "$a/locks/door" | jq '.queue | length')" = "$1" ]; }

token=$(get -X POST "$a/locks/door/acquire?owner=first&ttl=5m" | jq .token)
from_there holder '/leases?id=held&ttl=4s&hold'
from_there waiter '/locks/door/acquire?owner=gone&ttl=5m&wait=2m'
within 10 lease_is 200
within 10 in_line 1
curl -s -X POST "$a/locks/door/acquire?owner=next&ttl=5m&wait=2m" >"$WORK/next" & PID[next]=$!
within 10 in_line 2

unplug
sleep 8
get -o /dev/null -X POST "$a/locks/door/release?token=$token"
check "the lock goes to who is still there" within 5 grep -q '"token"' "$WORK/next"
check "the lease ends" within 8 lease_is 404
