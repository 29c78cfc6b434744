"""Shards and groups need no connections of their own, and creating them delays nothing."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixture.checks import CONNECTIONS_PER_PEER
from fixture.client import lines
from fixture.cluster import SHARDED
from fixture.resources import measure

MAX_DELAY_SECONDS = 0.1
READ_INTERVAL_SECONDS = 0.02
RELAYED_CALLS = 60
NEW_NAMESPACES = [f"new{number}" for number in range(4)]


@pytest.mark.cluster(namespaces=22)
def test_peer_connections_do_not_grow_with_shards_or_groups(cluster, checks):
    for node, usage in measure(cluster.nodes).items():
        count = max(count for peer, count in usage.peer_connections.items() if peer is not node)
        checks.expect(count <= CONNECTIONS_PER_PEER, f"connections per peer: {node.name} has {count}")


@pytest.mark.cluster(voters=1, hosts=0)
def test_local_shards_need_no_connections(cluster, checks):
    node = cluster.nodes[0]
    cluster.client().stream("GET", f"/ns/{SHARDED}/watch?prefix=config/")
    count = measure(cluster.nodes)[node].peer_connections[node]
    checks.expect(count == 0, f"connections to itself: {node.name} has {count}")


@pytest.mark.cluster(hosts=1, shards=1)
def test_relayed_calls_return_their_connections(cluster):
    relay = next(node for node, usage in measure(cluster.nodes).items() if usage.replicas == 0)
    path = f"/ns/{SHARDED}/watch?prefix=relayed&max=1"
    watches = [cluster.client(relay).stream("GET", path) for _ in range(RELAYED_CALLS)]
    cluster.client().put(f"/ns/{SHARDED}/kv/relayed", b"new")
    for watch in watches:
        assert b'"new"' in b"".join(lines(watch))


@pytest.mark.cluster(voters=1, hosts=0, shards=4, namespaces=3)
def test_creating_shards_delays_no_client(cluster, checks):
    client = cluster.client()
    client.put("/kv/app/key", b"1")
    delay = 0
    with ThreadPoolExecutor() as executor:
        creations = [executor.submit(cluster.create_namespace, name, shards=4) for name in NEW_NAMESPACES]
        while not all(creation.done() for creation in creations):
            start = time.monotonic()
            client.get("/kv/app/key")
            delay = max(delay, time.monotonic() - start)
            time.sleep(READ_INTERVAL_SECONDS)
    for name, creation in zip(NEW_NAMESPACES, creations, strict=True):
        creation.result()
        cluster.delete_namespace(name)
    checks.expect(delay <= MAX_DELAY_SECONDS, f"delay: a read took {delay:.2f} s")


# With 20 ms syncs, a stall would only sometimes exceed the randomised election timeout.
@pytest.mark.cluster(hosts=0, shards=4, namespaces=3, sync_delay_ms=80, election_timeout=None)
def test_creating_a_namespace_causes_no_election(cluster):
    cluster.create_namespace("new", nodes=[cluster.leader().name])
    cluster.delete_namespace("new")
