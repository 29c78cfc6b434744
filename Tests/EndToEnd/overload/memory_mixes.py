"""memory_mixes.py THREADS plain|tls [MIX...]: loads three nodes, each in a cgroup of 256 MiB, and prints a line per mix.

The first node has the only replicas of the namespaces, so the second relays their requests.
"""

import contextlib
import json
import os
import signal
import statistics
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from cluster import Client, Cluster, b64
from memory_clients import TRICKLE_BYTES, Crowd, field, grpc_calls, request

LIMIT: int = 256 << 20
SECONDS: float = float(os.environ.get("MIX_SECONDS", "6"))
IS_V1: bool = Path("/sys/fs/cgroup/memory").is_dir()
PROMPT: int = 4 << 20
VALUE: bytes = b"x" * 1_000_000
LINES: str = "Accept: application/x-ndjson"
JSON: str = "Content-Type: application/json"


class ConfinedCluster(Cluster):
    def __init__(self, threads: int, has_tls: bool) -> None:
        super().__init__(has_tls=has_tls)
        self.threads: int = threads
        self.cgroups: list[Path] = []

    def command(self, number: int) -> list[str]:
        group: Path = self.add_group(Path("/sys/fs/cgroup", "memory" * IS_V1, f"parley-mixes-{os.getpid()}-{number}"))
        self.cgroups.append(group)
        (group / ("memory.limit_in_bytes" if IS_V1 else "memory.max")).write_text(str(LIMIT))
        with contextlib.suppress(OSError):
            (group / ("memory.swappiness" if IS_V1 else "memory.swap.max")).write_text("0")
        if IS_V1:
            # Version 1 counts socket buffers apart from the limit, and only once they have one of their own.
            (group / "memory.kmem.tcp.limit_in_bytes").write_text(str(16 * LIMIT))
        serve: list[str] = [word for word in super().command(number) if not word.startswith("--memory-limit")]
        return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', str(group), *serve, f"--threads={self.threads}"]

    def usage(self, number: int) -> tuple[int, int]:
        """Returns the MiB that the kernel can't reclaim from a node: those of its process, and those in sockets."""
        group: Path = self.cgroups[number]
        stat: dict[str, str] = dict(line.split() for line in (group / "memory.stat").read_text().splitlines())
        sockets: int = int((group / "memory.kmem.tcp.usage_in_bytes").read_text() if IS_V1 else stat["sock"])
        return int(stat["rss" if IS_V1 else "anon"]) >> 20, sockets >> 20

    def populate(self) -> None:
        for name, shards in (("one", 1), ("many", 16)):
            self.client.require("PUT", f"/ns/{name}", {"shards": shards, "nodes": ["n0"]})
        for base, count in (("", 8), ("/ns/one", 8), ("/ns/many", 16)):
            for number in range(count):
                self.client.require("PUT", f"{base}/kv/big/{number}", VALUE)
            # JSON takes six bytes for each of these.
            for number in range(count // 2):
                self.client.require("PUT", f"{base}/kv/control/{number}", b"\x01" * len(VALUE))
            self.client.require("PUT", f"{base}/kv/medium", VALUE[:200_000])
            self.client.require("PUT", f"{base}/kv/small", VALUE[:3_000])


def native_mixes(node: int, base: str) -> dict[str, Callable[[ConfinedCluster, Crowd], None]]:
    def adder(*loads: tuple[int, bytes, int]) -> Callable[[ConfinedCluster, Crowd], None]:
        def add(cluster: ConfinedCluster, crowd: Crowd) -> None:
            for count, data, reads in loads:
                crowd.add(count, cluster.native[node], data, reads)

        return add

    def get(target: str, *fields: str) -> bytes:
        return request("GET", base + target, b"", *fields)

    # The condition fails, so that the uploads do not fill the store.
    put: bytes = request("PUT", f"{base}/kv/small", VALUE, "If-None-Match: *")
    chunked: bytes = request("PUT", f"{base}/kv/small", b"f4240\r\n" + VALUE, "Transfer-Encoding: chunked")
    medium: bytes = request("PUT", f"{base}/kv/small", VALUE[:60_000])
    lines: bytes = b"".join(b'{"key":"big/%d","value":"%s"}\n' % (n % 8, VALUE) for n in range(24))
    gets: list[dict[str, object]] = [{"get": {"key": "control/0"}}] * 8
    reading: bytes = request("POST", f"{base}/txn", json.dumps({"then": gets}).encode(), JSON)
    writing: bytes = json.dumps({"then": [{"put": {"key": "control/0", "value": "x" * len(VALUE)}}, *gets]}).encode()
    export: bytes = get("/kv?prefix=big/", LINES)
    return {
        "exports": adder((600, export, 0), (100, export, TRICKLE_BYTES), (100, export, PROMPT)),
        "lists": adder((300, get("/kv?prefix=big/"), 0), (100, get("/kv?prefix=big/"), PROMPT)),
        "escapes": adder(*((50, get("/kv?prefix=control/", *a), r) for a in ([], [LINES]) for r in (0, PROMPT))),
        "values": adder((1_500, get("/kv/medium"), 0), (500, get("/kv/big/0"), 0)),
        "pipelines": adder((800, get("/kv/small") * 3_000, 0)),
        "uploads": adder((300, put, PROMPT), (200, put[:-1], 0), (200, chunked, 0)),
        "stalled-uploads": adder((4_000, medium[:-1], 0)),
        "imports": adder((20, request("POST", f"{base}/kv?mode=create", lines, "Content-Type: application/x-ndjson"), PROMPT)),
        "transactions": adder((20, reading, 0), (5, reading, PROMPT), (50, request("POST", f"{base}/txn", writing, JSON), 0)),
        "watches": adder((1_500, get("/watch?prefix=big/&from=1"), 0)),
    }


def etcd_reads(cluster: ConfinedCluster, crowd: Crowd) -> None:
    port: int = cluster.etcd[0]
    scan: bytes = field(1, b"big/") + field(2, b"big0")
    gateway: bytes = request("POST", "/v3/kv/range", json.dumps({"key": b64("big/"), "range_end": b64("big0")}).encode())
    crowd.add(20, port, grpc_calls("KV/Range", scan, 20))
    crowd.add(20, port, grpc_calls("KV/Range", scan, 5, window=1 << 30), PROMPT)
    crowd.add(600, port, grpc_calls("KV/Range", field(1, b"medium"), 2, window=1 << 30))
    crowd.add(200, port, gateway)
    crowd.add(20, port, gateway, PROMPT)
    crowd.add(100, port, grpc_calls("Watch/Watch", field(1, scan + b"\x18\x01"), 5, ends=False))


def etcd_streams(cluster: ConfinedCluster, crowd: Crowd) -> None:
    crowd.add(20, cluster.etcd[0], grpc_calls("KV/Range", field(1, b"small"), 4_000, window=0), PROMPT)
    crowd.add(10, cluster.etcd[0], grpc_calls("KV/Range", field(1, VALUE[:3_000]), 4_000, missing=1), PROMPT)


def etcd_uploads(cluster: ConfinedCluster, crowd: Crowd) -> None:
    port: int = cluster.etcd[0]
    put: bytes = field(1, b"big/0") + field(2, VALUE)
    gateway: bytes = request("POST", "/v3/kv/put", json.dumps({"key": b64("big/0"), "value": b64(VALUE.decode())}).encode())
    crowd.add(100, port, grpc_calls("KV/Put", put, 3), PROMPT)
    crowd.add(100, port, grpc_calls("KV/Put", put, 3, missing=1))
    crowd.add(3_000, port, grpc_calls("KV/Put", field(2, VALUE[:60_000]), 1, missing=1))
    crowd.add(100, port, gateway, PROMPT)
    crowd.add(100, port, gateway[:-1])


def sessions(cluster: ConfinedCluster, crowd: Crowd) -> None:
    crowd.add(6_000, cluster.etcd[0], grpc_calls("KV/Range", field(1, b"quiet"), 1))
    crowd.add(6_000, cluster.native[0], request("GET", "/kv/quiet"))


def consul(cluster: ConfinedCluster, crowd: Crowd) -> None:
    port: int = cluster.consul[0]
    put: bytes = request("PUT", "/v1/kv/small?cas=0", VALUE[:500_000])
    for reads in (0, PROMPT):
        crowd.add(100, port, request("GET", "/v1/kv/big/?recurse"), reads)
        crowd.add(30, port, request("PUT", "/v1/txn", b'[{"KV":{"Verb":"get-tree","Key":"big/"}}]'), reads)
    crowd.add(1_000, port, request("GET", "/v1/kv/medium?raw"))
    crowd.add(200, port, put, PROMPT)
    crowd.add(200, port, put[:-1])


ROUTES: dict[str, tuple[int, str]] = {
    "default": (0, ""),
    "shards": (0, "/ns/many"),
    "relayed": (1, "/ns/one"),
    "relayed-shards": (1, "/ns/many"),
}
MIXES: dict[str, Callable[[ConfinedCluster, Crowd], None]] = {
    f"{route}/{name}": mix for route, place in ROUTES.items() for name, mix in native_mixes(*place).items()
} | {"etcd/reads": etcd_reads, "etcd/streams": etcd_streams, "etcd/uploads": etcd_uploads, "consul/all": consul}


def everything(cluster: ConfinedCluster, crowd: Crowd) -> None:
    for name in ("default/lists", "default/imports", "shards/exports", "shards/uploads", "relayed/uploads"):
        MIXES[name](cluster, crowd)
    for name in ("relayed/exports", "relayed-shards/lists", "etcd/reads", "consul/all"):
        MIXES[name](cluster, crowd)


MIXES["idle/sessions"] = sessions
MIXES["everything/at-once"] = everything


def send_small_requests(cluster: ConfinedCluster, source: str, stop: threading.Event, statuses: Counter[int]) -> None:
    calls: list[tuple[Client, tuple[object, ...]]] = [
        (Client(cluster.native[node], cluster.tls, source), call)
        for node, base in ROUTES.values()
        for call in (("PUT", f"{base}/kv/quiet?timeout=20s", b"1"), ("GET", f"{base}/kv/quiet?timeout=20s"))
    ]
    calls.append((Client(cluster.etcd[0], cluster.tls, source), ("POST", "/v3/kv/range", {"key": b64("quiet")})))
    calls.append((Client(cluster.consul[0], cluster.tls, source), ("GET", "/v1/kv/quiet")))
    while not stop.wait(0.1):
        statuses.update(client.call(*call)[0] for client, call in calls)


def find_lasting_failure(cluster: ConfinedCluster) -> str | None:
    """Returns a large request that still fails after a minute, as it would if a reservation were left behind."""
    end: float = time.monotonic() + 60
    for node, base in ROUTES.values():
        client: Client = Client(cluster.native[node], cluster.tls)
        for call in (("PUT", f"{base}/kv/big/0", VALUE), ("GET", f"{base}/kv?prefix=big/", None, None, LINES[8:])):
            while (result := client.call(*call))[0] != 200 or b'"error"' in result[1]:
                if time.monotonic() > end or any(node.poll() is not None for node in cluster.nodes):
                    return f"{call[0]} {call[1]} on n{node}: {result[0]} {result[1][-300:].decode()}"
                time.sleep(0.5)
    return None


def run(name: str, threads: int, has_tls: bool) -> dict[str, object]:
    samples: list[list[tuple[int, int]]] = [[(0, 0)] for _ in range(3)]
    small: Counter[int] = Counter()
    readers: Counter[str] = Counter()
    stop: threading.Event = threading.Event()
    with ConfinedCluster(threads, has_tls) as cluster:

        def sample() -> None:
            for number, series in enumerate(samples):
                series.append(cluster.usage(number))

        cluster.start()
        cluster.populate()
        # Small requests are served even from the crowd's address, unless the crowd floods the node with small ones.
        source: str = "127.0.0.2" if name.endswith(("/streams", "/pipelines", "/sessions")) else "127.0.0.1"
        quiet: threading.Thread = threading.Thread(target=send_small_requests, args=(cluster, source, stop, small), daemon=True)
        with Crowd(cluster.tls) as crowd, contextlib.suppress(ConnectionError):
            MIXES[name](cluster, crowd)
            quiet.start()
            readers = crowd.run(SECONDS, sample)
        stop.set()
        if quiet.is_alive():
            quiet.join()
        failure: str | None = find_lasting_failure(cluster)
        return {
            "mix": name,
            "killed": [number for number, node in enumerate(cluster.nodes) if node.poll() is not None],
            "peak_mib": [max(process for process, _ in series) for series in samples],
            "peak_with_sockets_mib": [max(map(sum, series)) for series in samples],
            "median_with_sockets_mib": [statistics.median_high(map(sum, series)) for series in samples],
            "small": small,
            "readers": readers,
            "failure_afterwards": failure,
        }


signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
for mix in MIXES:
    if len(sys.argv) == 3 or any(pattern in mix for pattern in sys.argv[3:]):
        print(json.dumps(run(mix, int(sys.argv[1]), sys.argv[2] == "tls")), flush=True)
