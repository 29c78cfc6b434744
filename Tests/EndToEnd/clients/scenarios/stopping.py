"""A holder that needs time to stop has done so before its successor starts."""

from harness import Context, scenario
from nodes import same


@scenario()
def silent_node_leaves_holders_time_to_stop(test: Context) -> None:
    cluster = test.cluster
    leader = cluster.leader()
    follower = (leader + 1) % len(cluster.urls)
    old, new = test.driver(endpoints=cluster.urls[follower]), test.driver(endpoints=cluster.urls[leader])
    payload = {"sleep_ms": 600000, "fail": False}
    cluster.call("POST", "/tasks", {"kind": "slow", "payload": payload, "timeout_ms": 20000})
    requests: list[tuple[str, dict[str, object]]] = [
        ("lock", {"name": "a", "ttl_ms": 6000, "stop_ms": 1500}),
        ("elect", {"name": "a", "candidate": "a", "ttl_ms": 6000, "stop_ms": 1500}),
        ("work", {"kind": "slow", "worker": "w", "stop_ms": 2100}),
    ]
    holders = [old.start(op, **fields) for op, fields in requests]
    for holder in holders:
        holder.first(1)
    successors = [new.start(op, **fields) for op, fields in requests]
    with cluster.paused(follower):
        for holder, successor in zip(holders, successors, strict=True):
            successor.first(1)
            same({"stopped": True} in old.events[holder.id], True)


@scenario()
def broken_lock_waits_for_its_holder(test: Context) -> None:
    client = test.driver()
    holder = client.start("lock", name="a", ttl_ms=15000, stop_ms=2000)
    holder.first(1)
    successor = client.start("lock", name="a", ttl_ms=15000)
    test.cluster.call("DELETE", "/locks/a")
    successor.first(1)
    same({"stopped": True} in client.events[holder.id], True)
    holder.fails("lost")


@scenario()
def stopped_holder_keeps_its_lock_until_it_has_ended(test: Context) -> None:
    client = test.driver()
    holder = client.start("lock", name="a", ttl_ms=3000, stop_ms=6000)
    holder.first(1)
    successor = client.start("lock", name="a", ttl_ms=15000)
    client.call("stop", target=holder.id)
    successor.first(1)
    same({"stopped": True} in client.events[holder.id], True)
