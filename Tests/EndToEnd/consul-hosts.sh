#!/usr/bin/env bash
# Hosts behind a trusted proxy keep their identity when a node fails, and stale queries outlast the quorum.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/consul-lib.sh
. "$(dirname "$0")/consul-lib.sh"
for i in $NODES; do start_consul "$i" --consul-trusted-proxies 127.0.0.9; done
wait_ready
start_consul_proxy 4 127.0.0.9
agent() { v1_status 4 "agent/$2" -X PUT -d "${3:-}" --interface "127.0.0.$1"; } # agent HOST PATH [BODY]
passing() { v1 4 "health/service/web?passing${1:-}" | jq -r 'map(.Node.Address) | join(" ")'; }

for host in 21 22; do
    same "host $host registers" 200 "$(agent "$host" service/register '{"Name":"web","Check":{"TTL":"10m","Status":"passing"}}')"
done
same "each has its own instance" "127.0.0.21 127.0.0.22" "$(passing)"
same "a client can't name another host" 127.0.0.23 \
    "$(v1 1 agent/self --interface 127.0.0.23 -H 'X-Forwarded-For: 127.0.0.21' | jq -r .Member.Addr)"
same "a proxy's malformed address is refused" 400 "$(v1_status 1 agent/self --interface 127.0.0.9 -H 'X-Forwarded-For: x')"

first=$(leader)
second=$((first % 3 + 1))
last=$((second % 3 + 1))
end KILL "$first"
check "heartbeats outlive the leader" within 30 prints 200 agent 21 check/pass/service:web
same "a host begins maintenance" 200 "$(agent 22 'maintenance?enable=true')"
same "which takes out only its instance" 127.0.0.21 "$(passing)"
same "also in the native API" '[["passing",null],["critical","critical"]]' \
    "$(get "$(url "$last")/services/web" | jq -c '.instances | map([.status, .host_status])')"

index=$(v1_index "$last" health/service/web)
end KILL "$second"
same "a stale query waits through the loss of the quorum" 127.0.0.21 "$(passing "&stale&index=$index&wait=15s")"
check "it shows its age" test "$(v1 4 'health/service/web?stale' -o /dev/null -w '%header{x-consul-lastcontact}')" -gt 10000
same "the agent still reports health" passing "$(v1 4 'agent/health/service/id/web?format=text' --interface 127.0.0.21)"
same "a query with a limit on its age fails" 500 "$(v1_status 4 'health/service/web?max_stale=2s')"
end KILL "$last"
start_consul "$last"
check "a node that restarts alone serves stale queries" within 40 prints 200 v1_status "$last" 'health/service/web?stale' 2>/dev/null
