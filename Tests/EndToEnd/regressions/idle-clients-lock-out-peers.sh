#!/usr/bin/env bash
# Idle keep-alive clients fill the leader's connection table. A peer that restarts must still get a connection.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
start_all --max-connections 200
wait_ready
n1_leads() { status -X POST "$(url 2)/leader/transfer?to=n1" >/dev/null && [ "$(leader)" = 1 ]; }
within 20 n1_leads
python3 - "$PORT" >"$WORK/idle" <<'PYTHON' &
# A connection pool that sends a health check on each connection every second, and prints its size.
import socket, sys, time
pool = {}
while True:
    for slot in range(260):
        try:
            if slot not in pool:
                pool[slot] = socket.create_connection(("127.0.0.1", int(sys.argv[1])), 1)
            pool[slot].sendall(b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n")
            response = pool[slot].recv(4096)
            if not response or b" 503 " in response[:20]:
                pool.pop(slot).close()
        except OSError:
            if slot in pool:
                pool.pop(slot).close()
    print(len(pool), flush=True)
    time.sleep(1)
PYTHON
PID[pool]=$!
is_full() { local size; size=$(tail -n 1 "$WORK/idle") && [ "${size:-0}" -gt 100 ] && [ "$size" -lt 260 ]; }
check "the pool holds all the connections that n1 allows" within 20 is_full

end KILL 2
start 2 --max-connections 200
check "n2 is ready after a restart" within 10 get -o /dev/null "$(url 2)/readyz" 2>/dev/null
check "and writes through it succeed" get -X PUT "$(url 2)/kv/[1-10]" -d 1 --fail-early -o /dev/null
