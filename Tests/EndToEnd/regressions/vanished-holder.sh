#!/usr/bin/env bash
# A client holds a lease for as long as it is connected, and then its machine loses power, so the connection is never
# closed. The lease must expire.
# shellcheck source=namespace.sh
source "$(dirname "$0")/namespace.sh"
NODES=1
start 1
wait_ready
curl -sN --interface 127.0.0.9 -X POST "$(url 1)/leases?ttl=5s&hold&id=gone" >"$WORK/hold" &
PID[holder]=$!
sleep 3
same "the lease is held" 200 "$(status "$(url 1)/leases/gone")"
ip route add blackhole 127.0.0.9/32 table local
has_expired() { [ "$(status "$(url 1)/leases/gone")" = 404 ]; }
check "it expires within 30 s of the holder's disappearance" within 30 has_expired
