#!/usr/bin/env bash
# A check's TTL and deregistration period run on through leader changes, which fail no live instance.
# shellcheck source=../services-lib.sh
. "$(dirname "$0")/../services-lib.sh"
transfer() { while sleep "$1"; do status -X POST "$AT/leader/transfer" >/dev/null; done; }
beat() { while sleep 2; do status -X POST "$(url $((RANDOM % 3 + 1)))/services/live/a/pass" >/dev/null; done; }
term() { call GET /leader | jq .term; }

start_all
wait_ready
within 30 has_registry
within 30 says "\"level\":$NEWEST_LEVEL" call GET /cluster
register live/a '{"ttl_ms":6000}' >/dev/null
index=$(index_of live) first=$(term)
beat &
PID[98]=$!
transfer 1.5 &
PID[97]=$!
register dead/a '{"ttl_ms":6000,"deregister_after_ms":6000}' >/dev/null
sleep 4
check "no TTL ends early" is dead/a passing
check "a dead instance fails although the leader keeps changing" within 12 is dead/a critical
check "and is deregistered" within 16 is dead/a instance_not_found
end KILL 97
check "the leader did change" test "$(term)" -ge $((first + 5))
same "the live instance has not changed" "$index" "$(index_of live)"
end KILL 98

within 30 has_registry
register late/a '{"ttl_ms":15000}' >/dev/null
sleep 11
old=$(leader)
end KILL "$old"
AT=$(url $((old % 3 + 1)))
check "a crash of the leader does not restart a TTL either" within 11 is late/a critical
