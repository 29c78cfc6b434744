"""shard_costs.py DIRECTORY PORT PROGRAM MEASUREMENT: prints what shards, relays and the main thread cost on the production fixture."""

import json
import resource
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from fixture.client import lines
from fixture.cluster import ADMIN, SHARDED
from fixture.resources import MIB, measure
from fixture.settings import Settings
from scaling.comparison import Comparison
from scaling.rig import started

SHARDS = 48
WATCHES = 1000
CREATED_SHARDS = 200
READ_INTERVAL_SECONDS = 0.02


def running(**fields):
    directory, port, program = sys.argv[1:4]
    return started(Settings(**{"hosts": 0, "shards": SHARDS, "sync_delay_ms": 0} | fields), program, directory, int(port))


def bench(cluster, namespace, nodes):
    """Returns the rate of puts through these nodes, and the whole cluster's CPU time for each."""
    endpoints = ",".join(f"{cluster.url(node)}/ns/{namespace}" for node in nodes)
    pids = ",".join(str(node.process.pid) for node in cluster.nodes)
    options = ["--json", "--no-load", "--routing=off", "--connections=256", "--warm-up=5s", "--duration=8s"]
    return json.loads(cluster.parley("bench", "put", *options, f"--endpoints={endpoints}", f"--pids={pids}"))


def compare(field, first, second):
    return {field: [first[field], second[field]], "ratio": round(first[field] / second[field], 2)}


def puts(**fields):
    with running(**fields) as cluster:
        cluster.create_namespace("one")
        many = bench(cluster, SHARDED, cluster.nodes)
        cluster.delete_namespace(SHARDED)
        return compare("requests_per_second", many, bench(cluster, "one", cluster.nodes))


def puts_without_tls():
    return puts(tls=False)


def relayed_put():
    with running(hosts=1, shards=0) as cluster:
        cluster.create_namespace("one", nodes=[node.name for node in cluster.voters])
        name = cluster.client(user=ADMIN).get("/ns/one/leader").json()["name"]
        leader = [node for node in cluster.voters if node.name == name]
        return compare("server_cpu_us_per_request", bench(cluster, "one", cluster.hosts), bench(cluster, "one", leader))


def main_thread():
    def nanoseconds(thread):
        return int((thread / "schedstat").read_text().split()[0])

    with running(hosts=0, shards=0) as cluster:
        leader = cluster.leader()
        bench(cluster, "default", [leader])
        threads = Path(f"/proc/{leader.process.pid}/task")
        return {"percent": 100 * nanoseconds(threads / str(leader.process.pid)) / sum(map(nanoseconds, threads.iterdir()))}


def watches():
    with running(hosts=3) as cluster, ThreadPoolExecutor(WATCHES) as pool:
        clients = [cluster.client(cluster.nodes[index % len(cluster.nodes)]) for index in range(WATCHES)]
        for client in clients:
            client.get("/livez")
        start = time.monotonic()
        streams = list(pool.map(lambda client: client.stream("GET", f"/ns/{SHARDED}/watch?prefix=config/"), clients))
        seconds = time.monotonic() - start
        cluster.client().put(f"/ns/{SHARDED}/kv/config/a", b"new")
        usage = measure(cluster.nodes).values()
        return {
            "seconds": round(seconds, 1),
            "delivered": sum(any(b'"new"' in line for line in lines(stream)) for stream in streams),
            "connections": max(max(each.peer_connections.values()) for each in usage),
            "memory_mib": max(each.memory_bytes for each in usage) // MIB,
        }


def creation():
    with running(hosts=3, shards=0, sync_delay_ms=20) as cluster, ThreadPoolExecutor() as pool:
        client = cluster.client()
        client.put("/kv/app/key", b"1")
        delays = []
        created = pool.submit(cluster.create_namespace, "new", shards=CREATED_SHARDS)
        while not created.done():
            start = time.monotonic()
            client.get("/kv/app/key")
            delays.append(round(1000 * (time.monotonic() - start)))
            time.sleep(READ_INTERVAL_SECONDS)
        created.result()
        delays.sort()
        return {"reads": len(delays), "median_ms": delays[len(delays) // 2], "max_ms": delays[-1]}


def scale_out():
    directory, port, program = sys.argv[1:4]
    cell = (12, "PUT", "random")
    with Comparison(program, directory, int(port), is_secure=True, threads=4) as comparison:
        return {"ratio": comparison.growth([cell], rounds=3)[cell]}


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    measurements = {each.__name__: each for each in (puts, puts_without_tls, relayed_put, main_thread, watches, creation, scale_out)}
    print(json.dumps(measurements[sys.argv[4]]()))
