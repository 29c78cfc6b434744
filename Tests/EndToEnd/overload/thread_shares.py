"""Prints the CPU time per request of a single node's main thread and of all its threads, for each API. Needs h2load.

usage: thread_shares.py [--tls] [WORKLOAD...]
"""

import json
import os
import re
import struct
import subprocess
import sys
from pathlib import Path

from cluster import Cluster, b64

SECONDS = 1
KEY = "k0000001"
VALUE = "v" * 100


def field(number, value):
    return bytes([number << 3 | 2, len(value)]) + value


def grpc(message):
    return struct.pack(">BI", 0, len(message)) + message


GRPC_KEY = field(1, KEY.encode())
GRPC_TXN = field(1, b"\x08\x01" + field(3, KEY.encode())) + field(2, field(2, GRPC_KEY + field(2, VALUE.encode())))
WORKLOADS = {
    "get": ("native", "GET", f"/kv/{KEY}", None),
    "list": ("native", "GET", "/kv?prefix=k", None),
    "txn": ("native", "POST", "/txn", {"if": [{"key": KEY, "exists": True}], "then": [{"put": {"key": KEY, "value": VALUE}}]}),
    "renew": ("native", "POST", "/leases/l/renew", None),
    "enqueue": ("native", "POST", "/queues/q", b"m"),
    "consul-get": ("consul", "GET", f"/v1/kv/{KEY}", None),
    "consul-list": ("consul", "GET", "/v1/kv/k?recurse", None),
    "consul-txn": ("consul", "PUT", "/v1/txn", [{"KV": {"Verb": "set", "Key": KEY, "Value": b64(VALUE)}}]),
    "gateway-get": ("etcd", "POST", "/v3/kv/range", {"key": b64(KEY)}),
    "grpc-get": ("etcd", "POST", "/etcdserverpb.KV/Range", grpc(GRPC_KEY)),
    "grpc-txn": ("etcd", "POST", "/etcdserverpb.KV/Txn", grpc(GRPC_TXN + field(3, field(1, GRPC_KEY)))),
}


def cpu_microseconds(pid):
    times = {int(task.name): int((task / "schedstat").read_text().split()[0]) / 1000 for task in Path(f"/proc/{pid}/task").iterdir()}
    return times[pid], sum(times.values())


def load(cluster, workload):
    """Returns the number of successful requests."""
    port, method, target, body = WORKLOADS[workload]
    options = ["--h1", "-c200", "-H", "content-type: application/json"]
    if workload.startswith("grpc"):
        options = ["-c6", "-m40", "-H", "content-type: application/grpc"]
    if body:
        path = Path(cluster.directory, "body")
        path.write_bytes(body if isinstance(body, bytes) else json.dumps(body).encode())
        options += ["-d", path]
    url = cluster.url(getattr(cluster, port)[0]) + target
    output = subprocess.check_output(["h2load", f"-D{SECONDS}", "-H", f":method: {method}", *options, url], text=True, timeout=30)
    counts = re.search(r"(\d+) 2xx, 0 3xx, 0 4xx, 0 5xx", output)
    assert counts, (workload, output)
    return int(counts[1])


os.environ.setdefault("PARLEY_THREADS", "4")
names = [argument for argument in sys.argv[1:] if argument != "--tls"]
with Cluster(size=1, memory_mib=4096, has_tls="--tls" in sys.argv) as cluster:
    cluster.start()
    cluster.fill("k", 50)
    cluster.client.require("POST", "/leases?id=l&ttl=1h")
    # The work of the node's first second must not count.
    load(cluster, "get")
    for workload in names or WORKLOADS:
        before = cpu_microseconds(cluster.nodes[0].pid)
        count = load(cluster, workload)
        after = cpu_microseconds(cluster.nodes[0].pid)
        main, total = (round((end - start) / count, 2) for start, end in zip(before, after, strict=True))
        print(json.dumps({"workload": workload, "requests": count, "main_us": main, "total_us": total}), flush=True)
