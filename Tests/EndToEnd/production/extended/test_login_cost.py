"""A login's cost does not grow with the number of logins or shards."""

import re
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from fixture.cluster import ADMIN, PASSWORD, SHARDED, USER
from fixture.waiting import wait_until

LOGINS = 100_000
SAMPLE = 10_000
CLIENTS = 50
MEMORY_LIMIT_MIB = 1024


def peak_mib(node):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) >> 10


@pytest.mark.cluster(shards=48, memory_limit=f"{MEMORY_LIMIT_MIB}MiB")
def test_hundred_thousand_logins(cluster, checks):
    checks.keep_data()
    clients = [cluster.client(cluster.nodes[number % len(cluster.nodes)], user=None) for number in range(CLIENTS)]

    def log_in(client, count):
        for _ in range(count):
            token = client.post("/auth/login", {"user": USER, "password": PASSWORD}).json()["token"]
        return token

    def milliseconds_per_login(count):
        before = sum(node.cpu_milliseconds() for node in cluster.nodes)
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(log_in, clients, [count // CLIENTS] * CLIENTS))
        return (sum(node.cpu_milliseconds() for node in cluster.nodes) - before) / count

    # The watch keeps all shards active, and the first round hashes the password.
    with cluster.client().stream("GET", f"/ns/{SHARDED}/watch?prefix=config/"):
        milliseconds_per_login(CLIENTS)
        costs = [milliseconds_per_login(SAMPLE) for _ in range(LOGINS // SAMPLE)]
    memory = max(map(peak_mib, cluster.nodes))
    print(f"CPU ms per login on all nodes: {[round(cost, 2) for cost in costs]}; peak memory {memory} MiB")
    assert costs[-1] <= 1.5 * costs[0]
    assert memory < MEMORY_LIMIT_MIB
    headers = {"Authorization": f"Bearer {log_in(clients[0], 1)}"}
    assert clients[1].stream("GET", f"/ns/{SHARDED}/kv?count", headers=headers).read()


def test_logins_wake_and_delay_nothing(cluster, checks):
    checks.keep_data()
    admin = cluster.client(user=ADMIN)
    users = [f"user{number}" for number in range(8)]
    for user in users:
        admin.put(f"/auth/users/{user}", {"roles": [USER], "password": PASSWORD})
    admin.put(f"/ns/{SHARDED}/kv/probe", b"")
    admin.put("/kv/app/probe", b"")
    observers = [cluster.client(node, ADMIN) for node in cluster.nodes]
    groups = {shard["group"] for shard in admin.get(f"/ns/{SHARDED}").json()["groups"]}

    def all_are_quiescent():
        pages = [client.get("/metrics").body.decode() for client in observers]
        counts = [int(re.search(r"^parley_namespace_replicas_quiescent (\d+)", page, re.MULTILINE)[1]) for page in pages]
        return sum(counts) == 3 * len(groups)

    def log_in(user, count):
        client = cluster.client(user=None)
        for _ in range(count):
            client.post("/auth/login", {"user": user, "password": PASSWORD})

    wait_until("all shards are quiescent", all_are_quiescent)
    log_in(USER, 10)
    assert all_are_quiescent()

    # The same node hashes the passwords. A read that waited for a login would take at least one sync.
    reads = {
        "native": ("GET", f"/ns/{SHARDED}/kv/probe"),
        "etcd": ("POST", "/v3/kv/range", {"key": "YXBwL3Byb2Jl", "serializable": True}),
        "consul": ("GET", "/v1/kv/app/probe?stale"),
    }
    clients = {api: cluster.client(api=api) for api in reads}
    latencies = {api: [] for api in reads}
    with ThreadPoolExecutor(len(users)) as pool:
        logins = [pool.submit(log_in, user, 100) for user in users]
        while not all(login.done() for login in logins):
            for api, request in reads.items():
                start = time.monotonic()
                clients[api].request(*request)
                latencies[api].append(1000 * (time.monotonic() - start))
    for login in logins:
        login.result()
    p99 = {api: round(statistics.quantiles(values, n=100)[-1], 1) for api, values in latencies.items()}
    print(f"p99 in ms during logins: {p99}")
    assert max(p99.values()) < cluster.settings.sync_delay_ms
