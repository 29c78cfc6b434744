#!/usr/bin/env bash
# A container stops, its name disappears, and the name server takes 4 s to say so, as Docker's does. The other two
# nodes must keep serving.
# shellcheck source=namespace.sh
source "$(dirname "$0")/namespace.sh"
echo 'nameserver 127.0.0.1' >"$WORK/resolv.conf"
mount --bind "$WORK/resolv.conf" /etc/resolv.conf
python3 - <<'PYTHON' &
# Answers every query with SERVFAIL after 4 s.
import socket, threading
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("127.0.0.1", 53))
while True:
    query, client = server.recvfrom(2048)
    response = query[:2] + b"\x81\x82" + query[4:6] + bytes(6) + query[12:]
    threading.Timer(4, server.sendto, (response, client)).start()
PYTHON
PID[resolver]=$!
cluster() { echo "n1=http://n1:$PORT,n2=http://n2:$((PORT + 1)),n3=http://n3:$((PORT + 2))"; }
set_hosts "127.0.0.1 n1 n2 n3"
start_all
wait_ready
sleep 65 # longer than libcurl caches a name
set_hosts "127.0.0.1 n1 n2"
end KILL 3

check "for a minute, at most 2 % of the writes fail and no gap reaches 3 s" python3 - "$PORT" <<'PYTHON'
import http.client, sys, time
last = time.monotonic()
deadline, good, bad, gap = last + 60, 0, 0, 0.0
while time.monotonic() < deadline:
    connection = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]) + (good + bad) % 2, timeout=2)
    try:
        connection.request("PUT", "/kv/x?timeout=1s", b"v")
        succeeded = connection.getresponse().status in (200, 201)
    except (OSError, http.client.HTTPException):
        succeeded = False
    connection.close()
    gap = max(gap, time.monotonic() - last)
    if succeeded:
        good, last = good + 1, time.monotonic()
    else:
        bad += 1
    time.sleep(0.1)
print(f"{good} writes succeeded, {bad} failed, the longest gap was {gap:.1f} s")
sys.exit(bad > good * 0.02 or gap >= 3)
PYTHON
