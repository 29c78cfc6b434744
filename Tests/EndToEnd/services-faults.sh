#!/usr/bin/env bash
# Faults of the cluster must not fail healthy services. Also covers namespaces, allowed networks, and restores.
# shellcheck source=Tests/EndToEnd/services-lib.sh
. "$(dirname "$0")/services-lib.sh"
up() { start "$1" --check-networks 127.0.0.1; }
parley() { PARLEY_ENDPOINTS=$(endpoints) "$PARLEY_BIN" "$@" >/dev/null; }
# Sends heartbeats to the first node that accepts them.
beat() {
    while sleep 0.3; do
        for node in "${@:2}"; do curl -fs -m 1 -o /dev/null -X POST "$(url "$node")$1/pass" && break; done || true
    done
}
# Waits until an instance without heartbeats has expired, which shows that checks run, and compares the healthy service.
survives() {
    wait_ready
    within 30 has_registry
    register canary/a '{"ttl_ms":6000}' >/dev/null
    check "checks run after $1" within 60 is canary/a critical
    same "and no healthy instance has changed" "$index" "$(index_of web)"
}
for i in $NODES; do up "$i"; done
start_target
wait_ready
within 30 has_registry
probe="{\"http\":\"http://$TARGET/\",\"interval_ms\":200,\"timeout_ms\":3000}"
register web/probed "$probe" >/dev/null
within 30 is web/probed passing
register web/beating '{"ttl_ms":3000}' >/dev/null
first=$(leader)
beat /services/web/beating $((first % 3 + 1)) 1 2 3 &
PID[98]=$!
index=$(index_of web)
survives "heartbeats through a follower"

register dead/a '{"ttl_ms":2000}' >/dev/null
end KILL "$first"
up "$first"
survives "the leader was killed"
check "the new leader expires an inherited TTL" is dead/a critical

# The outages last longer than the TTL.
current=$(leader)
AT=$(url "$current") call GET /watch/services/web -N >"$WORK/watch" &
within 30 test -s "$WORK/watch"
for i in $NODES; do [ "$i" = "$current" ] || end KILL "$i"; done
sleep 5
check "a watch without a quorum ends with an error" within 30 grep -q '"error"' "$WORK/watch"
same "a heartbeat fails" 503 "$(status -X POST "$(url "$current")/services/web/beating/pass")"
same "stale queries work" '["beating","probed"]' "$(AT=$(url "$current") ids 'web?passing&consistency=stale')"
for i in $NODES; do [ "$i" = "$current" ] || up "$i"; done
survives "a loss of quorum"
for i in $NODES 98; do signal STOP "$i"; done
sleep 5
for i in $NODES 98; do signal CONT "$i"; done
survives "a pause of all nodes"
end KILL 98

parley ns create team --nodes n2
parley ns create sharded --shards 2
AT=$(url 1)/ns/team
same "a namespace has its own registry" '[]' "$(ids web)"
register web/probed "$probe" >/dev/null
check "and runs its checks" within 30 is web/probed passing
register web/beating '{"ttl_ms":3000}' >/dev/null
beat /ns/team/services/web/beating 1 &
PID[98]=$!
index=$(index_of web)
survives "heartbeats through a relay"
end KILL 98
same "a relayed watch sees the expiry" '2 1' "$(call GET '/watch/services/web?passing&max=2' | jq '.instances // empty | length' | xargs)"
same "shards have no registry" cross_shard "$(AT=$(url 1)/ns/sharded register web/a)"
call DELETE '?confirm=team' >/dev/null
AT=$(url 1)
call DELETE '/ns/sharded?confirm=sharded' >/dev/null

index=$(index_of dead)
get -o "$WORK/backup" "$AT/snapshots/latest"
for i in $NODES; do end TERM "$i" && same "n$i stops cleanly" 0 "$STATUS"; done
NODES=1
rm -r "$WORK/n1"
parley restore "$WORK/backup" --name n1 --data-dir "$WORK/n1" --cluster "$(cluster)"
probes=$(wc -l <"$WORK/probes")
start 1
wait_ready
same "a backup has the registry" '["beating","probed"]' "$(ids web)"
check "with new indexes" test "$(index_of dead)" -gt "$index"
same "active checks are disabled by default" feature_disabled "$(register web/new "$probe")"
check "the doctor reports that existing ones are blocked" within 30 finds checks_blocked
check "and they keep their status" is web/probed passing
end TERM 1
start 1 --check-networks 127.0.0.2
wait_ready
same "an address outside the networks is rejected" feature_disabled "$(register web/new "$probe")"
register web/named "{\"http\":\"http://localhost:${TARGET#*:}/\"}" >/dev/null
check "a name is checked after it is resolved" within 30 explains web/named "critical the address is not in"
same "and the target saw no request" "$probes" "$(wc -l <"$WORK/probes")"

call PUT /ns/moved --json '{"replicas":1}' >/dev/null
AT=$(url 1)/ns/moved register web/named "{\"http\":\"http://localhost:${TARGET#*:}/\"}" >/dev/null
names_namespace() { call GET /doctor | jq -e 'any(.findings[]; .code == "checks_blocked" and (.detail | contains("moved")))' >/dev/null; }
check "the doctor reports a namespace's blocked checks" within 30 names_namespace
