"""A merged request costs one call for each group, not for each shard."""

import statistics
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixture import shards
from fixture.cluster import ADMIN, SHARDED
from fixture.waiting import wait_until

SHARDS = 48
MAX_RATIO = 5
KEYS = 480
CONNECTIONS = 24
COUNTS_PER_CONNECTION = 100
ROUNDS = 3
# TLS and thread hops would add the same cost to both sides, and flatter the ratio.
SETTINGS = {"tls": False, "users": False, "threads": 1, "sync_delay_ms": 0, "backups": False, "etcd": False, "consul": False}


def measure(cluster, action):
    """Returns the nodes' CPU milliseconds during an action, and its seconds."""
    before, start = sum(node.cpu_milliseconds() for node in cluster.nodes), time.monotonic()
    action()
    return sum(node.cpu_milliseconds() for node in cluster.nodes) - before, time.monotonic() - start


def cost(cluster, clients, name):
    """Returns the CPU microseconds of a count on all nodes, without those that idle nodes use."""

    def count(client):
        for _ in range(COUNTS_PER_CONNECTION):
            assert client.get(f"/ns/{name}/kv?count").json()["count"] == KEYS

    with ThreadPoolExecutor(CONNECTIONS) as pool:
        busy, seconds = measure(cluster, lambda: list(pool.map(count, clients)))
    idle, idle_seconds = measure(cluster, lambda: time.sleep(0.5))
    return 1000 * (busy - idle * seconds / idle_seconds) / (CONNECTIONS * COUNTS_PER_CONNECTION)


@pytest.mark.parametrize(
    "nodes", [pytest.param(nodes, marks=pytest.mark.cluster(hosts=nodes - 3, shards=SHARDS, **SETTINGS)) for nodes in (3, 12)]
)
def test_count_over_many_shards_is_cheap(cluster, checks, nodes):
    checks.allow_moves()
    cluster.declare_fault()
    admin = cluster.client(user=ADMIN)
    cluster.create_namespace("one")
    wait_until("the shards are spread", lambda: shards.is_spread(admin, SHARDED, nodes // 3))
    for name in (SHARDED, "one"):
        for number in range(KEYS):
            admin.put(f"/ns/{name}/kv/{number}", b"v")
    clients = [cluster.client(cluster.nodes[index % nodes], ADMIN) for index in range(CONNECTIONS)]
    rounds = [[cost(cluster, clients, name) for name in (SHARDED, "one")] for _ in range(ROUNDS)]
    many, one = map(statistics.median, zip(*rounds, strict=True))
    print(f"On {nodes} nodes, a count costs {many:.0f} us over {SHARDS} shards, and {one:.0f} us over one: {many / one:.1f} times.")
    checks.expect(many <= MAX_RATIO * one, f"cost: {many / one:.1f} times that of one shard")
