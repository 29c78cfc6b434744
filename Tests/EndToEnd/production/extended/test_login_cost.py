"""A login's cost does not grow with the number of logins or shards."""

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from fixture.cluster import PASSWORD, SHARDED, USER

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
