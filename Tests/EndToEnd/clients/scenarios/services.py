"""Service registration and discovery."""

import time

from harness import Context, scenario
from nodes import NODES, eventually, same
from programs import Call, Driver


def register(client: Driver, port: int, ttl_ms: int, *tags: str) -> Call:
    call = client.start(
        "register", service="web", address="10.0.0.7", port=port, tags=tags, meta={"v": "é"}, ttl_ms=ttl_ms
    )
    call.first(1)
    return call


def follow(client: Driver) -> Call:
    return client.start("follow", service="web", tags=[])


def await_ports(follower: Call, *ports: int) -> None:
    def latest() -> list[list[int]]:
        return [sorted(each["port"] for each in event["instances"]) for event in follower.events()[-1:]]

    eventually(f"instances at the ports {ports}", lambda: latest() == [list(ports)])


@scenario(quick=True)
def services_are_registered_discovered_and_followed(test: Context) -> None:
    client = test.driver()
    test.cluster.call("PUT", "/services/web/old", {"address": "10.0.0.8", "port": 79, "tags": ["a"]})
    follower = follow(client)
    await_ports(follower, 79)
    instance = register(client, 80, 120000, "a", "b")
    await_ports(follower, 79, 80)
    expected = {
        "id": "10.0.0.7:80",
        "address": "10.0.0.7",
        "port": 80,
        "tags": ["a", "b"],
        "meta": {"v": "é"},
    }
    same(client.call("discover", service="web", tags=["b", "a"])["instances"], [expected])
    test.cluster.call("PUT", "/services/web/old/maintenance")
    await_ports(follower, 80)
    instance.stop()
    same(test.cluster.call("GET", "/services/web/10.0.0.7:80"), None)
    await_ports(follower)


@scenario()
def failed_or_removed_instance_returns(test: Context) -> None:
    client, follower = test.driver(), follow(test.driver())
    register(client, 80, 3000)
    for is_removed in (False, True):
        await_ports(follower, 80)
        with client.paused():
            await_ports(follower)
            if is_removed:
                test.cluster.call("DELETE", "/services/web/10.0.0.7:80")
    await_ports(follower, 80)


@scenario()
def instances_and_followers_survive_node_failures(test: Context) -> None:
    cluster = test.cluster
    for fault in cluster.faults:
        leader, client = cluster.leader(), test.driver()
        instance, follower = register(client, 80, 8000), follow(client)
        await_ports(follower, 80)
        index = cluster.call("GET", "/services/web")["index"]
        with fault(leader):
            time.sleep(11)  # Longer than the TTL and an election.
            same(cluster.call("GET", "/services/web")["index"], index)
            instance.stop()
            await_ports(follower)
            same(len(follower.events()), 2)
        follower.stop()


@scenario()
def instances_and_followers_outlive_their_cluster(test: Context) -> None:
    client = test.driver(timeout="2s")
    test.cluster.call("PUT", "/services/web/old", {"address": "10.0.0.8", "port": 79})
    instance, follower = register(client, 80, 3000), follow(client)
    await_ports(follower, 79, 80)
    test.cluster.kill(*NODES)
    time.sleep(9)  # Longer than the TTL, and than the deadline of a long poll.
    test.cluster.replace(None)
    await_ports(follower, 80)
    instance.stop()
