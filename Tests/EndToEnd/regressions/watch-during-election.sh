#!/usr/bin/env bash
# An etcd watch that requires a leader can reconnect during an election. Kubernetes ends its own watches if it can't.
# shellcheck source=../lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=../etcd-lib.sh
. "$(dirname "$0")/../etcd-lib.sh"
watch_says() {
    grep -q "$1" <<<"$(curl -sN -m 2 -H 'Grpc-Metadata-Hasleader: true' "$(etcd_url "$survivor")/v3/watch" \
        -d '{"create_request":{"key":"aw=="}}' || true)"
}
is_leaderless() { [ "$(status "$(url "$survivor")/leader")" != 200 ]; }

for i in $NODES; do start_etcd "$i" --election-timeout 2s; done
wait_ready
survivor=$(($(leader) % 3 + 1))
within 30 watch_says '"created":true'
# Without a quorum, the election lasts for as long as the test needs.
for i in $NODES; do [ "$i" = "$survivor" ] || kill -STOP "${PID[$i]}"; done
for i in $NODES; do [ "$i" = "$survivor" ] || end KILL "$i"; done
within 10 is_leaderless
check "a watch is created just after the leader is lost" watch_says '"created":true'
check "and refused when the outage lasts" within 30 watch_says 'no leader'
