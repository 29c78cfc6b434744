#!/usr/bin/env bash
# With on_disconnect=revoke, a lease is revoked even if its client disconnects in the turn in which a renewal completes.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
start_all
wait_ready
hold_briefly() { # prints how many of 300 holds were granted
    python3 - "$PORT" <<'PYTHON'
import random, socket, sys, time
random.seed(1)
granted = 0
for n in range(300):
    with socket.create_connection(("127.0.0.1", int(sys.argv[1]) + n % 3), timeout=15) as client:
        client.sendall(b"POST /leases?ttl=10m&hold&on_disconnect=revoke HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 0\r\n\r\n")
        granted += client.recv(4096).startswith(b"HTTP/1.1 20")
        time.sleep(random.random() * 0.012)
print(granted)
PYTHON
}
no_leases() { [ "$(get "$(url 1)/leases" | jq '.items | length')" = 0 ]; }
same "all holds are granted" 300 "$(hold_briefly)"
check "and all leases are revoked" within 10 no_leases
