#!/usr/bin/env bash
# A node starts with a soft limit of 256 file descriptors, and more idle clients than that connect. It must still be
# able to open WAL segments.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
NODES=1
ulimit -Sn 256
start 1
ulimit -Sn 2048
wait_ready
check "the node raises its limit" test "$(awk '/^Max open files/ { print $4 }' "/proc/${PID[1]}/limits")" -gt 256
check "80 MB are written beside 400 idle clients" python3 - "$PORT" <<'PYTHON'
import http.client, socket, sys
address = ("127.0.0.1", int(sys.argv[1]))
writer = http.client.HTTPConnection(*address, timeout=20)
writer.connect()
idle = []
for _ in range(400):
    try:
        idle.append(socket.create_connection(address, timeout=2))
        idle[-1].sendall(b"GET /watch?prefix=x HTTP/1.1\r\nHost: localhost\r\n\r\n")
    except OSError:
        break  # The node may refuse clients, as long as it keeps working.
for n in range(80):
    writer.request("PUT", f"/kv/big{n % 10}", b"x" * 1000000)
    response = writer.getresponse()
    body = response.read()
    assert response.status <= 201, body
PYTHON
