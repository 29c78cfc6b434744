#!/usr/bin/env bash
# Deleting a prefix with 400,000 keys must not stall the reads and writes of other clients on any node.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
start_all
wait_ready
longest=$(python3 - "$PORT" <<'PYTHON'
# Prints the longest latency, in milliseconds, that other clients saw during the delete.
import http.client, sys, threading, time
from concurrent.futures import ThreadPoolExecutor

def connect(node):
    return http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]) + node, timeout=60)

def call(connection, *request):
    connection.request(*request)
    response = connection.getresponse()
    body = response.read()
    assert response.status < 300, body

def probe(node, *request):
    connection, samples = connect(node), []
    while not done.is_set():
        start = time.monotonic()
        call(connection, *request)
        samples.append((start, time.monotonic()))
        time.sleep(0.01)
    return samples

client, done = connect(0), threading.Event()
call(client, "PUT", "/kv/other", "1")
for first in range(0, 400000, 8000):
    lines = "".join('{"key":"tmp/%07d","value":"%s"}\n' % (n, "x" * 60) for n in range(first, first + 8000))
    call(client, "POST", "/kv", lines, {"Content-Type": "application/x-ndjson"})
time.sleep(2)
with ThreadPoolExecutor(6) as pool:
    requests = [("GET", "/kv/other?consistency=stale"), ("PUT", "/kv/other", "1")]
    probes = [pool.submit(probe, node, *request) for node in range(3) for request in requests]
    try:
        time.sleep(2)
        began = time.monotonic()
        call(client, "DELETE", "/kv?prefix=tmp/")
        time.sleep(3)
    finally:
        done.set()
print(int(1000 * max(end - start for each in probes for start, end in each.result() if end > began)))
PYTHON
)
check "other clients wait at most 500 ms ($longest ms)" test "$longest" -le 500
