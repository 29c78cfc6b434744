#!/usr/bin/env bash
# Through a long loss of quorum, no lookup behind dnsmasq fails, and no healthy instance is removed afterwards.
# shellcheck source=Tests/EndToEnd/regressions/namespace.sh
source "$(dirname "$0")/regressions/namespace.sh"
# shellcheck source=Tests/EndToEnd/dns-lib.sh
source "$(dirname "$0")/dns-lib.sh"
# shellcheck source=Tests/EndToEnd/services-lib.sh
source "$(dirname "$0")/services-lib.sh"
OUTAGE_SECONDS=${OUTAGE_SECONDS:-300}
names=({beating,probed}.service{,.team.ns}.parley)
up() { start_dns "$1" --check-networks 127.0.0.1; }
beat() {
    while sleep 1; do
        for i in $NODES; do curl -fs -m 1 -o /dev/null -X POST "$(url "$i")$1/services/beating/a/pass" && break; done || true
    done
}
look_up() {
    while sleep 0.2; do
        for name in "${names[@]}"; do prints 127.0.0.1 glibc "$name." && echo ok || echo "failed $name at $SECONDS s"; done
    done >"$WORK/lookups"
}
indexes() { get "$AT"{,/ns/team}/services/{beating,probed} | jq -r '"\(.index) \(.instances[0].status)"' | xargs; }
stale_lag() { get -o /dev/null -w '%header{parley-lag-ms}' "$AT$1?consistency=stale"; }

for i in $NODES; do up "$i"; done
start_target
start_dnsmasq
wait_ready
within 30 has_registry
quietly ns create team
quietly ns create idle
quietly service register db --ns idle --address 127.0.0.1
for prefix in "" /ns/team; do
    AT=$AT$prefix register beating/a '{"ttl_ms":10000,"deregister_after_ms":5000}' >/dev/null
    AT=$AT$prefix register probed/a "{\"http\":\"http://$TARGET/\",\"interval_ms\":1000,\"deregister_after_ms\":5000}" >/dev/null
    beat "$prefix" &
    PID[beat$prefix]=$!
done
for name in "${names[@]}"; do becomes "$name resolves" 127.0.0.1 glibc "$name."; done
within 60 prints 1 metric parley_namespace_replicas_quiescent
before=$(indexes)
look_up &
PID[91]=$!

end KILL 2
end KILL 3
sleep 5
same "a namespace that was quiescent resolves" 127.0.0.1 "$(glibc db.service.idle.ns.parley.)"
sleep "$((OUTAGE_SECONDS - 5))"
check "DNS shows the age" grep -qE 'Stale Answer.*confirmed [0-9]+ s ago' <(ask 1 "${names[0]}")
check "and counts stale responses" test "$(metric parley_dns_stale_responses_total)" -gt 0
# The leader of a quiescent namespace notices the outage only when a query wakes it.
for path in /services/probed /ns/team/services/probed /ns/idle/services/db; do
    check "a stale query of $path shows its age" test "$(stale_lag $path)" -ge $(((OUTAGE_SECONDS - 15) * 1000))
done
up 2
up 3
wait_ready
register canary/a '{"ttl_ms":15000,"deregister_after_ms":5000}' >/dev/null
check "afterwards, an instance without heartbeats is removed" within 60 is canary/a instance_not_found
same "but no healthy one has changed" "$before" "$(indexes)"
end KILL 91
check "none of $(wc -l <"$WORK/lookups") lookups failed" omits failed cat "$WORK/lookups"

register last/a >/dev/null
sleep 3 # The commit index reaches the disk.
for i in $NODES; do end KILL "$i"; done
up 1
for name in last.service.parley probed.service.team.ns.parley; do
    becomes "after a restart without a quorum, $name resolves" 127.0.0.1 glibc "$name."
done
becomes "and stale queries work" '["a"]' ids 'last?consistency=stale'
AT=$AT/ns/team becomes "also in a namespace" '["a"]' ids 'probed?consistency=stale'
