#!/usr/bin/env bash
# A node that got SIGTERM must answer or refuse each new connection. After a reset, the client can't know whether its
# write was applied.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
start_all
wait_ready
write_while_stopping() { # write_while_stopping NODE
    python3 - $((PORT + $1 - 1)) "${PID[$1]}" <<'PYTHON'
import os, signal, socket, sys, time
os.kill(int(sys.argv[2]), signal.SIGTERM)
deadline = time.monotonic() + 5
while time.monotonic() < deadline:
    try:
        connection = socket.create_connection(("127.0.0.1", int(sys.argv[1])), 5)
    except OSError:
        break  # Nothing was sent, so the client can safely use another node.
    with connection:
        connection.settimeout(10)
        connection.sendall(b"PUT /kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n1")
        if not connection.recv(1000):
            sys.exit("the connection was closed without a response")
PYTHON
}
for i in $NODES; do
    check "n$i answers or refuses every request while it stops" write_while_stopping "$i"
    wait "${PID[$i]}"
    start "$i"
    wait_ready
    sleep 1
done
