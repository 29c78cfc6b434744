#!/usr/bin/env bash
# With on_disconnect=revoke, a lease is revoked even if its client disconnects in the turn in which a renewal completes.
# The same holds for a client of a relay.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
start_all
wait_ready
hold_briefly() { # hold_briefly PREFIX THREADS: prints how many of 300 holds on each thread were granted
    python3 - "$PORT" "$@" <<'PYTHON'
import random, socket, sys, time
from concurrent.futures import ThreadPoolExecutor
random.seed(1)
request = f"POST {sys.argv[2]}/leases?ttl=10m&hold&on_disconnect=revoke HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 0\r\n\r\n"
def hold(n):
    with socket.create_connection(("127.0.0.1", int(sys.argv[1]) + n % 3), timeout=15) as client:
        client.sendall(request.encode())
        is_granted = client.recv(4096).startswith(b"HTTP/1.1 20")
        time.sleep(random.random() * 0.012)
    return is_granted
threads = int(sys.argv[3])
print(sum(ThreadPoolExecutor(threads).map(hold, range(300 * threads))))
PYTHON
}
no_leases() { [ "$(get "$(url 1)$1/leases" | jq '.items | length')" = 0 ]; }
same "all holds are granted" 300 "$(hold_briefly '' 1)"
check "and all leases are revoked" within 10 no_leases ''
"$PARLEY_BIN" ns create far --nodes n1 --endpoints "$(url 1)" >/dev/null
same "all relayed holds are granted" 2400 "$(hold_briefly /ns/far 8)"
check "and their leases are revoked too" within 10 no_leases /ns/far
