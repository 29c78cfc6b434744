"""Resources and data over the life of clients, namespaces and nodes."""

from dataclasses import replace

import pytest
from fixture.client import lines
from fixture.cluster import ADMIN, SHARDED
from fixture.resources import MIB, measure
from fixture.waiting import wait_until

WATCHES_PER_NODE = 10
KEY_COUNT = 48
LARGE_KEY_COUNT = 140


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


@pytest.mark.cluster(voters=1, hosts=0, shards=4)
def test_deleted_namespace_returns_memory(cluster):
    cluster.create_namespace("large")
    admin = cluster.client(user=ADMIN)
    for number in range(KEY_COUNT):
        admin.put(f"/ns/large/kv/{number}", bytes(MIB))
    cluster.delete_namespace("large")


@pytest.mark.cluster(hosts=0, shards=4)
def test_deleted_namespace_returns_resources_on_all_replicas(cluster):
    cluster.create_namespace("replicated", shards=2)
    cluster.client(user=ADMIN).put("/ns/replicated/kv/key", b"1")
    cluster.delete_namespace("replicated")


@pytest.mark.cluster(hosts=0, shards=4, sync_delay_ms=0)
def test_node_restarts_to_load_a_snapshot_that_does_not_fit(cluster, checks):
    checks.keep_data()
    *peers, follower = cluster.voters
    admin = cluster.client(peers[0], ADMIN)

    def fill(count):
        for number in range(count):
            admin.put(f"/kv/large/{number}?timeout=30s", bytes(MIB))
        admin.post("/compact?keep=1")

    fill(LARGE_KEY_COUNT)
    cluster.client(follower, ADMIN).get("/kv?count&timeout=30s")
    cluster.kill(follower)
    cluster.wait_until_available(peers[0], "/kv?count")
    admin.put("/kv/app/missed", b"1")
    missed = admin.get("/raft").json()["last_index"]
    statuses = [cluster.client(peer, ADMIN) for peer in peers]

    def has_lost_entries():
        fill(10)
        return all(status.get("/raft").json()["first_index"] > missed for status in statuses)

    wait_until("the follower needs a snapshot", has_lost_entries, seconds=200)
    cluster.settings = replace(cluster.settings, memory_limit="320MiB")
    cluster.start_nodes(follower)
    assert sum("restarting this node" in line for line in follower.log_lines()) == 1
    assert cluster.client(follower).get("/kv/app/missed").body == b"1"
    assert "1" in cluster.etcdctl(follower, "get", "app/missed").split()
    cluster.wait_until_available(follower, f"/ns/{SHARDED}/kv?count")
    assert measure([follower])[follower].memory_bytes < 2 * LARGE_KEY_COUNT * MIB
