#!/usr/bin/env bash
# 10,000 instances that are checked every 10 s, and 1,000 long polls, cost three nodes less than half a core in all.
# Needs an optimised program. INSTANCES sets the size.
# shellcheck source=Tests/EndToEnd/services-lib.sh
. "$(dirname "$0")/services-lib.sh"
# shellcheck source=Tests/EndToEnd/consul-lib.sh
. "$(dirname "$0")/consul-lib.sh"
count=${INSTANCES:-10000}
ulimit -Sn 4096
start_target

measure() { # measure KIND CHECK API
    local result
    for i in $NODES; do start_consul "$i" --check-networks 127.0.0.1; done
    wait_ready
    within 30 has_registry
    result=$(python3 "$(dirname "$0")/services_load.py" "$PORT" "$count" "$2" "$3" "${PID[1]}" "${PID[2]}" "${PID[3]}")
    check "$count $1 checks with $3 long polls cost ${result% *} % of a core" test "${result% *}" -lt 50
    same "no long poll saw one fail" 0 "${result#* }"
    same "and all pass" "$count" "$(metric 'parley_service_instances{status="passing"}')"
    if [ "$1" != TTL ]; then
        result=$(AT=$(url "$(leader)") metric 'parley_health_probes_total{result="passing"}')
        check "after $result probes in four periods" test "$result" -ge $((count * 7 / 2))
    fi
    for i in $NODES; do end KILL "$i" && rm -r "$WORK/n$i"; done
}
measure TTL '{"ttl_ms":20000}' consul
measure HTTP "{\"http\":\"http://$TARGET/\",\"status\":\"passing\"}" consul
measure TCP "{\"tcp\":\"$TARGET\",\"status\":\"passing\"}" native
