"""Everyday use. These tests share one cluster, so the one with a fault comes last."""

import json
from datetime import UTC, datetime
from http import HTTPStatus

import pytest
from fixture import programs
from fixture.client import StatusError
from fixture.cluster import SHARDED
from fixture.waiting import wait_until

KEY_COUNT = 24


def test_three_apis_share_keys(cluster):
    native = cluster.client(cluster.voters[0])
    consul = cluster.client(cluster.hosts[0], api="consul")
    native.put("/kv/app/shared", b"native")
    assert cluster.etcdctl(cluster.voters[1], "put", "app/shared", "etcd", "--prev-kv").split()[-1] == "native"
    assert consul.get("/v1/kv/app/shared?raw&consistent").body == b"etcd"
    assert consul.put("/v1/kv/app/shared", b"consul").json() is True
    assert native.get("/kv/app/shared").body == b"consul"


def test_three_apis_enforce_permissions(cluster):
    for client, path, status in [
        (cluster.client(user=None), "/kv/app/anonymous", HTTPStatus.UNAUTHORIZED),
        (cluster.client(), "/kv/other", HTTPStatus.FORBIDDEN),
        (cluster.client(api="consul"), "/v1/kv/other", HTTPStatus.FORBIDDEN),
    ]:
        with pytest.raises(StatusError) as denial:
            client.put(path, b"1")
        assert denial.value.status == status
    with pytest.raises(ChildProcessError, match="permission denied"):
        cluster.etcdctl(cluster.voters[1], "put", "other", "1")


def test_every_node_serves_sharded_keys(cluster):
    clients = [cluster.client(node) for node in cluster.nodes]
    keys = [f"spread/{number:02}" for number in range(KEY_COUNT)]
    shards = set()
    for number, key in enumerate(keys):
        writer = clients[number % len(clients)]
        reader = clients[(number + 1) % len(clients)]
        shards.add(writer.put(f"/ns/{SHARDED}/kv/{key}", key.encode()).headers["Parley-Shard"])
        assert reader.get(f"/ns/{SHARDED}/kv/{key}").body == key.encode()
    assert len(shards) > 1
    listing = clients[-1].get(f"/ns/{SHARDED}/kv?prefix=spread/").json()
    assert [item["key"] for item in listing["items"]] == keys


def test_backups_cover_every_shard(cluster):
    client = cluster.client()
    client.put("/kv/app/saved", b"1")
    client.put(f"/ns/{SHARDED}/kv/saved", b"1")
    written = datetime.now(UTC)
    stores = {("default", None)} | {(SHARDED, shard) for shard in range(cluster.settings.shards)}

    def covered_stores():
        listing = json.loads(programs.run(cluster.binary, "backup", "list", cluster.backup_directory, "--json"))
        return {
            (span["namespace"], span.get("shard"))
            for span in listing["items"]
            if span.get("to") and datetime.fromisoformat(span["to"]) > written and not span["gaps"]
        }

    wait_until("the backups of all stores are newer than the writes", lambda: covered_stores() == stores)


def test_killed_leader_catches_up(cluster):
    victim = cluster.leader()
    survivor = next(node for node in cluster.voters if node is not victim)
    client = cluster.client(survivor)
    prefixes = ["/kv/app/kill", *(f"/ns/{SHARDED}/kv/kill{number}" for number in range(KEY_COUNT // 2))]
    for prefix in prefixes:
        client.put(f"{prefix}/before", b"before")

    cluster.kill(victim)
    wait_for_all_groups(cluster, survivor)
    for prefix in prefixes:
        client.put(f"{prefix}/during", b"during")

    cluster.start_nodes(victim)
    wait_for_all_groups(cluster, victim)
    restarted = cluster.client(victim)
    for prefix in prefixes:
        assert restarted.get(f"{prefix}/before").body == b"before"
        assert restarted.get(f"{prefix}/during").body == b"during"


def wait_for_all_groups(cluster, node):
    cluster.wait_until_available(node, "/kv?count")
    cluster.wait_until_available(node, f"/ns/{SHARDED}/kv?count")
