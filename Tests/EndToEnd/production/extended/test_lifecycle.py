"""Resources and data over the life of clients, namespaces and nodes."""

import pytest
from fixture.client import lines
from fixture.cluster import ADMIN, SHARDED
from fixture.resources import MIB

WATCHES_PER_NODE = 10
KEY_COUNT = 48


def test_abandoned_watches_return_their_connections(cluster):
    writer = cluster.client()
    path = f"/ns/{SHARDED}/kv/watched"
    shard = writer.put(path, b"old").headers["Parley-Shard"]
    watches = [
        cluster.client(node).stream("GET", f"/ns/{shard}/watch?prefix=watched")
        for node in cluster.nodes
        for _ in range(WATCHES_PER_NODE)
    ]
    writer.put(path, b"new")
    for watch in watches:
        assert any(b'"new"' in line for line in lines(watch))


def test_keys_survive_killing_all_nodes(cluster):
    client = cluster.client()
    for number in range(KEY_COUNT):
        client.put(f"/ns/{SHARDED}/kv/durable/{number}", b"1")
    for node in cluster.nodes:
        cluster.kill(node)
    cluster.start_nodes(*cluster.nodes)
    path = f"/ns/{SHARDED}/kv?prefix=durable/&count"
    for node in cluster.nodes:
        cluster.wait_until_available(node, path)
        assert cluster.client(node).get(path).json()["count"] == KEY_COUNT


@pytest.mark.cluster(voters=1, hosts=0, shards=4, namespaces=3)
def test_deleted_namespace_returns_memory(cluster):
    cluster.create_namespace("large")
    admin = cluster.client(user=ADMIN)
    for number in range(KEY_COUNT):
        admin.put(f"/ns/large/kv/{number}", bytes(MIB))
    cluster.delete_namespace("large")


@pytest.mark.cluster(hosts=0, shards=4, namespaces=3)
def test_deleted_namespace_returns_resources_on_all_replicas(cluster):
    cluster.create_namespace("replicated", shards=2)
    cluster.client(user=ADMIN).put("/ns/replicated/kv/key", b"1")
    cluster.delete_namespace("replicated")
