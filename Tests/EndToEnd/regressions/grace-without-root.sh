#!/usr/bin/env bash
# A namespace's hosts restart while the default namespace has no quorum. The grace period begins only when they serve clients.
# shellcheck source=Tests/EndToEnd/lib.sh
source "$(dirname "$0")/../lib.sh"
start_host() {
    "$PARLEY_BIN" serve --name "n$1" --listen "127.0.0.1:$((PORT + $1 - 1))" --data-dir "$WORK/n$1" --join "$(url 1)" --as host \
        </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
}
NODES=1 start 1
wait_ready
NODES="1 2 3 4"
for i in 2 3 4; do start_host $i; done
wait_ready
get -X PUT "$(url 1)/ns/orders" --json '{"nodes":["n2","n3","n4"]}' >/dev/null
get -X PUT "$(url 2)/ns/orders/kv/k" -d v >/dev/null
sleep 2 # until all hosts have stored the catalogue
get -X POST "$(url 2)/ns/orders/leases?ttl=2s&id=short" >/dev/null
end_all
for i in 2 3 4; do start_host $i; done
is_answered() {
    code=$(status -X POST "$(url 2)/ns/orders/leases/short/renew")
    [[ $code == 200 || $code == 404 ]]
}
check "the namespace serves again" within 30 is_answered
same "the first renewal that it serves finds the lease" 200 "$code"
