#!/usr/bin/env bash
# The Consul API on three nodes: keys, sessions, blocking queries and services, shared with the native API.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/consul-lib.sh
. "$(dirname "$0")/consul-lib.sh"
for i in $NODES; do start_consul "$i" --consul-datacenter east; done
wait_ready
for i in $NODES; do within 30 prints 404 v1_status "$i" kv/a; done

same "the peers" 3 "$(v1 1 status/peers | jq length)"
same "a put" true "$(v1_put 1 'kv/a?flags=7&dc=east' one)"
same "another node has it" '[7,"b25l"]' "$(v1 2 kv/a | jq -c '.[] | [.Flags, .Value]')"
same "so has the native API" one "$(get "$(url 3)/kv/a")"
block 2 'kv/a?raw'
get -X PUT "$(url 3)/kv/a" -d two >/dev/null
same "a native put wakes a blocking query" "two 200" "$(unblocked)"
same "a blocking query times out" two "$(v1 3 'kv/a?raw&index=999&wait=50ms')"
v1 3 'kv/a?index=999' -m 0.3 2>/dev/null || true
check "one whose client is gone is dropped" within 20 has_blocked 3 0

first=$(v1_put 1 session/create '{"LockDelay":"100ms"}' | jq -r .ID)
second=$(v1_put 2 session/create | jq -r .ID)
same "one session gets a lock" "true false" "$(v1_put 2 "kv/lock?acquire=$first") $(v1_put 3 "kv/lock?acquire=$second")"
get -X DELETE "$(url 1)/leases/$first" >/dev/null
same "a session ends with its lease" "$second" "$(v1 3 session/list | jq -r '.[].ID')"
check "and the other gets the lock" within 20 prints true v1_put 3 "kv/lock?acquire=$second"

v1_put 1 agent/service/register '{"Name":"web","Port":80,"Check":{"TTL":"10m"}}'
v1_put 2 agent/check/pass/service:web
same "any node takes a heartbeat" 200 "$(v1_status 3 agent/check/pass/service:web -X PUT)"
same "the native API has the instance" 80 "$(get "$(url 3)/services/web?passing" | jq '.instances[].port')"
block 1 'health/service/web?passing'
v1_put 3 agent/check/fail/service:web
same "a failed check wakes a health query" "[] 200" "$(unblocked)"
probe="{\"Name\":\"probe\",\"TCP\":\"$(consul_address 1)\",\"Interval\":\"1s\"}"
check "an active check needs allowed networks" grep -q -- --check-networks <<<"$(v1_put 1 agent/check/register "$probe")"
same "a malformed filter is refused" 400 "$(v1_status 1 'health/service/web?filter=x')"
wrong_port() { "$PARLEY_BIN" get key --endpoints "$(consul_url 1)" 2>&1 || echo "exit $?"; }
check "the command line does not take this port's 404 for a missing key" grep -qz 'native port.*exit 1' <<<"$(wrong_port)"

if grep -qs . /proc/net/if_inet6; then
    end TERM 1
    start 1 --listen-consul "[::ffff:127.0.0.1]:$((PORT + 30))"
    wait_ready
    same "an IPv4 client of a dual-stack port keeps its address" 127.0.0.1 "$(v1 1 agent/self | jq -r .Member.Addr)"
else
    skip "no IPv6"
fi
