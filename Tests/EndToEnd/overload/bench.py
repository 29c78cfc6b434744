"""Measures overloaded clusters, and prints one JSON object for each measurement.

usage: bench.py floods|open-loop|stalls|reconnect [PART-OF-NAME], with PARLEY_BIN and PORT. With ETCD, it measures that program.
TLS=1 encrypts the gRPC floods of open-loop.
"""

import json
import os
import resource
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path

import load
from cluster import ETCD, PARLEY, Client, Cluster, b64
from load import grpc, http, key_range, protobuf

CPU_PERCENT = 12
SECONDS = 10
USERS = 500
# A request has 1 s from its scheduled time, so a generator that is late would be measured instead of the nodes.
MAX_GENERATOR_LAG_MS = 500
FILTER = "".join(sys.argv[2:])


def put(number, size=100):
    return protobuf((1, b"put/%d" % number), (2, b"v" * size))


def transaction(puts):
    return protobuf(*[(2, protobuf((2, put(number, 20)))) for number in range(puts)])


def read(*fields):
    # Each caller has its own lower bound, so that no two share a result.
    return lambda n: grpc("KV/Range", protobuf((1, b"a/%d" % -(n + 1)), (2, b"a0"), *fields))


# The port, the concurrency, the number of keys, and the request of each caller.
FLOODS = {
    "put": ("etcd", 3_000, 0, lambda n: grpc("KV/Put", put(n))),
    "1 MB put": ("etcd", 48, 0, lambda n: grpc("KV/Put", put(n, 10**6))),
    "list of 1,000": ("etcd", 600, 1_000, read()),
    "list of 30,000": ("etcd", 30, 30_000, read()),
    "count of 30,000": ("etcd", 600, 30_000, read((9, 1))),
    "sort of 8,000": ("etcd", 600, 8_000, read((3, 10), (5, 2), (6, 3))),
    "filter of 8,000": ("etcd", 600, 8_000, read((10, 10**9))),
    "transaction of 128 puts": ("etcd", 300, 0, lambda _: grpc("KV/Txn", transaction(128))),
    "watch 30,000 changes behind": (
        "etcd", 300, 30_000, lambda _: grpc("Watch/Watch", protobuf((1, protobuf(*key_range(b"a/"), (3, 2))))),
    ),
    "native list of 1,000": ("native", 600, 1_000, lambda _: http("GET", "/kv?prefix=a/&limit=1000")),
    "other namespace, sort": (
        "native", 300, 8_000, lambda n: http("GET", f"/ns/other/kv?start=a/-{n}&sort=value&limit=10"),
    ),
    "other namespace, put": ("native", 1_500, 0, lambda n: http("PUT", f"/ns/other/kv/{n}", b"v" * 100)),
    "Consul list of 1,000": ("consul", 600, 1_000, lambda n: http("GET", f"/v1/kv/a/?recurse&wait={n}s")),
    "TLS connections": ("etcd", 1_000, 0, None),
}


def report(name, **figures):
    print(json.dumps({"name": name, **figures}), flush=True)


def quiet_client(cluster, port, seconds):
    """Alternates writes and reads from another address. Returns the status and milliseconds of each."""
    client = Client(port, cluster.tls, source="127.0.0.2", timeout=5)
    results = []
    end = time.monotonic() + seconds
    while (start := time.monotonic()) < end:
        status, _ = client.call("POST", "/v3/kv/" + ("put", "range")[len(results) % 2], {"key": b64("quiet")})
        results.append((status, round((time.monotonic() - start) * 1_000)))
        time.sleep(0.1)
    return results


def keeps_lease(cluster, lease, seconds):
    client = Client(cluster.etcd[1], cluster.tls, timeout=5)
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        client.call("POST", "/v3/lease/keepalive", {"ID": lease})
        time.sleep(1)
    return int(client.require("POST", "/v3/lease/timetolive", {"ID": lease}).get("TTL", 0)) >= 0


def flood(name, api, concurrency, keys, make):
    with Cluster(has_tls=not make) as cluster, ThreadPoolExecutor(4) as threads:
        cluster.start()
        namespace = "other" if name.startswith("other") else "default"
        if not ETCD:
            cluster.environment["PARLEY_AUTH_TOKEN"] = cluster.client.require("POST", "/auth/bootstrap")["token"]
            if namespace != "default":
                cluster.parley("ns", "create", namespace).check_returncode()
            lock = cluster.spawn(PARLEY, "lock", "held", "--ttl", "5s", "--", "sleep", "600")
        cluster.fill("a/", keys, namespace=namespace)
        time.sleep(2)
        cluster.cap(CPU_PERCENT)
        term = cluster.term()
        lease = cluster.gateway.require("POST", "/v3/lease/grant", {"TTL": 5})["ID"]
        generator = load.closed_loop if make else load.handshakes
        counts = load.start(SECONDS, generator, getattr(cluster, api), concurrency, make or cluster.authority)
        kept = threads.submit(keeps_lease, cluster, lease, SECONDS + 1)
        quiet = threads.map(lambda port: quiet_client(cluster, port, SECONDS), cluster.etcd)
        time.sleep(SECONDS / 2)
        limit_set = None if ETCD else cluster.parley("limit", "set", "*", "--waiters", "100000").returncode == 0
        served = counts()
        results = [result for part in quiet for result in part]
        times = sorted(milliseconds for _, milliseconds in results)
        report(
            name, **served, lease=kept.result(), lock=None if ETCD else lock.poll() is None, limit_set=limit_set,
            elections=cluster.term() - term, quiet_failed=sum(status != 200 for status, _ in results),
            quiet_p50=times[len(times) // 2], quiet_p99=times[len(times) * 99 // 100], mib=cluster.peak_mib(),
        )


def floods():
    for name, settings in FLOODS.items():
        if FILTER in name and (settings[0] == "etcd" or not ETCD):
            flood(name, *settings)


def open_loop():
    requests = {
        "gRPC transaction": ("etcd", grpc("KV/Txn", transaction(32), "grpc-timeout", "1S")),
        "gRPC put": ("etcd", grpc("KV/Put", put(0), "grpc-timeout", "1S")),
        "native put": ("native", http("PUT", "/kv/put", b"v" * 100)),
    }
    for name, (api, request) in requests.items():
        if FILTER not in name or (ETCD and api != "etcd"):
            continue
        with Cluster(has_tls=api == "etcd" and os.environ.get("TLS") == "1") as cluster:
            cluster.start()
            load.GRPC.tls = cluster.tls
            time.sleep(2)
            cluster.cap(CPU_PERCENT)
            ports = getattr(cluster, api)
            capacity = load.start(5, load.closed_loop, ports, 256, lambda _, request=request: request)()["ok"] / 5
            for factor in 2, 5:
                term = cluster.term()
                wait = load.start(6 * SECONDS, load.open_loop, ports, capacity * factor, request, SECONDS)
                quiet = quiet_client(cluster, cluster.etcd[0], SECONDS)
                counts = wait()
                if counts["lag_ms"] > MAX_GENERATOR_LAG_MS:
                    sys.exit(f"{name}: the load generator fell {counts['lag_ms']} ms behind {capacity * factor:.0f} requests per second")
                time.sleep(2)
                report(
                    f"{name}, {factor} times", capacity=capacity, offered=round(counts["sent"] / SECONDS / capacity, 1),
                    goodput=round(counts["ok"] / SECONDS / capacity, 2), generator_lag_ms=counts["lag_ms"],
                    renewals_lost=counts["renewals"] - counts["renewed"], quiet_failed=sum(status != 200 for status, _ in quiet),
                    quiet_max=max(milliseconds for _, milliseconds in quiet),
                    after_ms=max(quiet_client(cluster, port, 0.1)[0][1] for port in cluster.etcd),
                    elections=cluster.term() - term, mib=cluster.peak_mib(),
                )


def stalls():
    """Reports the event loop's longest CPU time during a small read, beside one request at a million keys."""
    part = {"key": b64("a/"), "range_end": b64("a0")}
    everything = {"key": "AA==", "range_end": "AA=="}
    by_value = {**part, "sort_target": "VALUE", "sort_order": "ASCEND"}
    write = {"put": {"key": "x", "value": "1"}}

    def after_put(read):
        return "POST", "/v3/kv/txn", {"success": [{"request_put": {"key": b64("x")}}, {"request_range": read}]}

    requests = {
        "etcd put and 10 of 190,000 sorted": after_put({**by_value, "limit": 10}),
        "etcd put and 190,000 sorted": after_put(by_value),
        "etcd, all keys": ("POST", "/v3/kv/range", everything),
        "128 count guards": ("POST", "/txn", {"if": [{"start": "a", "end": "c", "count": {"gt": 1}}] * 128, "then": [write]}),
        "127 lists and a put": ("POST", "/txn", {"then": [{"get": {"prefix": "a/", "limit": 1_000}}] * 127 + [write]}),
        "Consul, all keys": ("GET", "/v1/kv/?recurse"),
        "Consul set and get-tree": (
            "PUT", "/v1/txn", [{"KV": {"Verb": "set", "Key": "x"}}, {"KV": {"Verb": "get-tree", "Key": "a/"}}],
        ),
        "delete 810,000": ("DELETE", "/kv?prefix=b/"),
        "10 keys before they existed": ("GET", "/kv?prefix=&rev=2&limit=10"),
        "export before they existed": ("GET", "/kv?prefix=&rev=2", None, None, "application/x-ndjson"),
    }
    with Cluster(size=1, memory_mib=4_096) as cluster, ThreadPoolExecutor(1) as thread:
        cluster.start()
        time.sleep(2)
        cluster.fill("a/", 190_000, 32)
        cluster.fill("b/", 810_000, 32)
        statistics = Path(f"/proc/{cluster.nodes[0].pid}/schedstat")
        for name, request in requests.items():
            ports = {"/v3": cluster.etcd, "/v1": cluster.consul}.get(request[1][:3], cluster.native)
            result = thread.submit(Client(ports[0]).call, *request)
            readings = [int(statistics.read_text().split()[0])]
            while not result.done() or len(readings) < 100:
                cluster.client.call("GET", "/kv/ready")
                readings.append(int(statistics.read_text().split()[0]))
            longest = max(b - a for a, b in pairwise(readings))
            report(name, status=result.result()[0], stall_ms=longest // 10**6)


def reconnect():
    """Starts 5,000 clients of 500 users on uncapped nodes that have no password in their caches."""
    with Cluster(memory_mib=1_024, has_tls=True) as cluster:
        cluster.start()
        time.sleep(2)
        cluster.fill("a/", 100)
        cluster.add_users(USERS, "correct-horse")
        fleet = f"{cluster.directory}/fleet"
        environment = {**cluster.environment, "GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
        subprocess.run(["go", "build", "-o", fleet, Path(__file__).with_name("fleet.go")], env=environment, check=True)
        start = time.monotonic()
        counts = subprocess.check_output([fleet, cluster.authority, str(USERS), "5000", *map(cluster.url, cluster.etcd)])
        report("reconnect", **json.loads(counts), seconds=round(time.monotonic() - start), mib=cluster.peak_mib())


resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
{"floods": floods, "open-loop": open_loop, "stalls": stalls, "reconnect": reconnect}[sys.argv[1]]()
