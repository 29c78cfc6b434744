"""Requests that go straight to a namespace's replicas."""

import time

from harness import Context, scenario
from nodes import Cluster, eventually, same
from programs import Driver
from proxy import Proxy

# They cover four shards.
KEYS = [f"user {number}/n" for number in range(20)]


def place(cluster: Cluster, name: str, node: str) -> None:
    def has_moved() -> bool:
        status = cluster.call("GET", f"/ns/{name}")
        return bool(status["state"] == "ready" and status["nodes"] == [node])

    cluster.command("ns", "set", name, "--nodes", node)
    eventually(f"{name} to move to {node}", has_moved)


def create_carts(cluster: Cluster, shards: int) -> None:
    """Creates a namespace whose only replicas are on n1."""
    cluster.transfer_leadership(2)
    sharding = {"shards": shards, "depth": 1} if shards > 1 else {}
    cluster.call("PUT", "/ns/carts", {"nodes": ["n1"]} | sharding)
    eventually("the namespace", lambda: cluster.call("GET", "/ns/carts")["state"] == "ready")


def increment_all(client: Driver, expected: int) -> None:
    same([client.call("increment", key=key)["number"] for key in KEYS], [expected] * len(KEYS))


def learn_routes(client: Driver) -> None:
    for _ in range(3):
        for key in KEYS:
            client.call("get", key=key)
        time.sleep(0.2)  # The client probes new replicas in the background.


@scenario()
def requests_follow_their_shards(test: Context) -> None:
    cluster = test.cluster
    create_carts(cluster, shards=4)
    client = test.driver(endpoints=cluster.urls[0], ns="carts")
    learn_routes(client)
    with cluster.paused(0):
        increment_all(client, 1)
    place(cluster, "carts.2", "n2")
    increment_all(client, 2)
    learn_routes(client)
    with cluster.paused(0):
        increment_all(client, 3)


@scenario()
def silent_replica_costs_one_failover(test: Context) -> None:
    cluster = test.cluster
    create_carts(cluster, shards=1)
    client = test.driver(endpoints=cluster.urls[0], ns="carts")
    learn_routes(client)
    place(cluster, "carts", "n0")
    with cluster.paused(1):
        started = time.monotonic()
        increment_all(client, 1)
        assert time.monotonic() - started < 10, "more than one request waited for the silent node"
    increment_all(client, 2)


@scenario()
def proxy_is_bypassed_only_on_request(test: Context) -> None:
    create_carts(test.cluster, shards=1)
    with Proxy(test.cluster, []) as proxy:
        for number, (mode, relayed) in enumerate([("auto", len(KEYS)), ("off", len(KEYS)), ("advertised", 0)]):
            client = test.driver(endpoints=proxy.url, ns="carts", routing=mode)
            learn_routes(client)
            proxy.arrivals.clear()
            increment_all(client, number + 1)
            same(len(proxy.arrivals), relayed)
