"""Shards share Raft groups, whose number follows the machines."""

import json
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from http import HTTPStatus
from itertools import product

import pytest
from fixture.cluster import ADMIN, SHARDED
from fixture.waiting import wait_until
from traffic import Traffic, stored_keys

SHARDS = 12
SETTINGS = {"shards": SHARDS, "sync_delay_ms": 0, "etcd": False, "consul": False}


def layout(admin, name=SHARDED):
    """Returns how many shards each set of nodes has."""
    count = admin.get(f"/ns/{name}").json()["shards"]
    return Counter(frozenset(admin.get(f"/ns/{name}.{index}").json()["nodes"]) for index in range(count))


def wait_for_sets(admin, sets, name=SHARDED):
    def is_settled():
        shares = layout(admin, name)
        is_even = len(shares) == sets and len(set(shares.values())) == 1
        return is_even and not admin.get("/placement").json()["moves"]

    wait_until(f"{name} is divided evenly among {sets} sets of nodes", is_settled, 120)
    assert len(frozenset().union(*layout(admin, name))) == 3 * sets


def group_count(node):
    return len(list((node.data_directory / "groups").iterdir()))


@pytest.mark.cluster(hosts=0, spares=3, **SETTINGS)
def test_shards_follow_the_machines_and_backups_span_their_moves(cluster, checks):
    checks.allow_moves()
    cluster.declare_fault()
    admin = cluster.client(user=ADMIN)
    assert [group_count(node) for node in cluster.voters] == [1, 1, 1]
    traffic = Traffic(cluster, SHARDED, cluster.voters)
    cluster.add_hosts(3)
    wait_for_sets(admin, 2)
    between = time.time()
    for host in cluster.hosts:
        admin.request("PATCH", f"/members/{host.name}", {"drain": True})
    wait_for_sets(admin, 1)
    traffic.stop()
    assert not traffic.errors
    print(f"the slowest put took {traffic.longest_seconds:.3f} s")

    moment = datetime.fromtimestamp(between, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    cluster.parley("ns", "restore", SHARDED, "--as=copy", f"--at={moment}", f"--endpoints={cluster.url(cluster.nodes[0])}")
    restored = stored_keys(admin, "/ns/copy")
    assert {key for key, at in traffic.written.items() if at < between} <= restored
    assert restored <= {key for key, at in traffic.written.items() if at < between + traffic.longest_seconds + 0.01}
    # A restore gives each shard a group of its own, and the planner packs them.
    wait_until("the copy is packed", lambda: all(group_count(node) == len(["sharded", "copy"]) for node in cluster.voters))
    assert stored_keys(admin, "/ns/copy") == restored


@pytest.mark.cluster(hosts=1, **SETTINGS)
def test_merged_writes_reach_every_shard_of_a_group(cluster):
    keys = {f"w{index}" for index in range(20 * SHARDS)}
    lines = "".join(json.dumps({"key": key, "value": "v"}) + "\n" for key in keys).encode()
    for node in cluster.nodes:
        admin = cluster.client(node, ADMIN)
        report = admin.stream("POST", f"/ns/{SHARDED}/kv", lines, {"Content-Type": "application/x-ndjson"}).read()
        assert json.loads(report.splitlines()[-1])["applied"] == len(keys)
        assert stored_keys(admin, f"/ns/{SHARDED}") == keys
        assert admin.delete(f"/ns/{SHARDED}/kv?prefix=w").json()["deleted"] == len(keys)


@pytest.mark.cluster(hosts=0, spares=3, **SETTINGS)
def test_moves_lose_nothing_when_nodes_are_killed(cluster, checks):
    checks.allow_moves()
    cluster.declare_fault()
    admin = cluster.client(user=ADMIN)
    traffic = Traffic(cluster, SHARDED, cluster.voters[:1])
    cluster.add_hosts(3)
    wait_until("a move has begun", lambda: admin.get("/placement").json()["moves"])
    for victim in [cluster.voters[1], cluster.hosts[0], cluster.voters[2], cluster.hosts[1]]:
        cluster.kill(victim)
        time.sleep(0.5)
        cluster.start_nodes(victim)
    wait_for_sets(admin, 2)
    traffic.stop()
    assert not [error for error in traffic.errors if getattr(error, "status", None) == HTTPStatus.NOT_FOUND]


@pytest.mark.cluster(hosts=3, **SETTINGS)
def test_division_keeps_keys_locks_and_watches(cluster, checks):
    checks.allow_moves()
    cluster.declare_fault()
    admin = cluster.client(user=ADMIN)
    cluster.create_namespace("orders")
    traffic = Traffic(cluster, "orders", cluster.nodes)
    for count in [2, 8]:
        time.sleep(1)
        cluster.parley("ns", "set", "orders", f"--shards={count}", f"--endpoints={cluster.url(cluster.nodes[0])}")
        wait_for_sets(admin, 2, "orders")
        assert layout(admin, "orders").total() == count
    traffic.stop()
    assert not traffic.errors


def divide_and_move(cluster, name):
    """Divides a namespace, and then moves both shards to another set of nodes. Yields after each step."""
    admin = cluster.client(user=ADMIN)
    endpoints = f"--endpoints={cluster.url(cluster.nodes[0])}"
    cluster.parley("ns", "set", name, "--shards=2", endpoints)
    yield
    nodes = frozenset(node.name for node in [*cluster.voters[1:], *cluster.hosts])
    for index in range(2):
        cluster.parley("ns", "set", f"{name}.{index}", f"--nodes={','.join(sorted(nodes))}", endpoints)
    wait_until("both shards have moved", lambda: set(layout(admin, name)) == {nodes} and not admin.get("/placement").json()["moves"])
    yield


@pytest.mark.cluster(hosts=1, **SETTINGS)
def test_lock_waiters_keep_their_places(cluster, checks):
    checks.allow_moves()
    cluster.declare_fault()
    cluster.create_namespace("orders", nodes=[node.name for node in cluster.voters])
    admin = cluster.client(user=ADMIN)
    lock = "/ns/orders/locks/a"

    def queue():
        return [waiter["owner"] for waiter in admin.get(lock).json()["queue"]]

    def acquire(node, owner, headers):
        path = f"{lock}/acquire?owner={owner}&ttl=5m&wait=5m"
        return json.load(cluster.client(node, ADMIN).stream("POST", path, headers=headers))

    token = admin.post(f"{lock}/acquire?owner=first&ttl=5m").json()["token"]
    leaving = cluster.client(cluster.hosts[0], ADMIN)
    leaving.send("POST", f"{lock}/acquire?owner=leaving&ttl=5m&wait=5m")
    wait_until("the first waiter is queued", queue)
    with ThreadPoolExecutor(2 * len(cluster.nodes)) as pool:
        grants = {}
        for node, has_key in product(cluster.nodes, [False, True]):
            owner = f"w{len(grants)}"
            grants[owner] = pool.submit(acquire, node, owner, {"Idempotency-Key": owner} if has_key else {})
            wait_until(f"{owner} is queued", lambda owner=owner: owner in queue())
        for _ in divide_and_move(cluster, "orders"):
            time.sleep(1)
            assert queue() == ["leaving", *grants]
        leaving.close()
        wait_until("the closed connection's waiter is gone", lambda: queue() == list(grants))
        for grant in grants.values():
            admin.post(f"{lock}/release?token={token}")
            token = grant.result(10)["token"]
    assert not queue()


@pytest.mark.cluster(hosts=1, **SETTINGS)
def test_receives_keep_waiting(cluster, checks):
    checks.allow_moves()
    cluster.declare_fault()
    cluster.create_namespace("orders", nodes=[node.name for node in cluster.voters])
    admin = cluster.client(user=ADMIN)
    queue = "/ns/orders/queues/q"
    admin.put(queue, {})
    with ThreadPoolExecutor(len(cluster.nodes)) as pool:
        receives = [pool.submit(cluster.client(node, ADMIN).post, f"{queue}/receive?wait=2m") for node in cluster.nodes]
        time.sleep(1)
        for _ in divide_and_move(cluster, "orders"):
            time.sleep(1)
            assert not any(receive.done() for receive in receives)
        messages = {f"m{index}".encode() for index in range(len(receives))}
        for message in messages:
            admin.post(queue, message)
        assert {receive.result(10).body for receive in receives} == messages
