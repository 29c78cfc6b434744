"""Leases, locks and elections."""

import time

from harness import Context, scenario
from nodes import eventually, same


def await_waiters(test: Context, path: str, count: int) -> None:
    eventually(f"{count} waiters", lambda: test.cluster.call("GET", path).get("queue_length", 0) == count)


@scenario(quick=True)
def locks_and_elections_exclude_and_fence(test: Context) -> None:
    client = test.driver()
    for op, path in (("lock", "/locks/turn"), ("elect", "/elections/turn")):
        first = client.start(op, name="turn", candidate="a", ttl_ms=120000)
        token = first.first(1)[0]["token"]
        second = client.start(op, name="turn", candidate="b", ttl_ms=120000)
        await_waiters(test, path, 1)
        client.call("put", key="fenced", value=b"1", under=first.id)
        same(second.events(), [])
        first.stop()
        assert second.first(1)[0]["token"] > token
        client.start("put", key="fenced", value=b"2", under=first.id).fails("lost", "fence_stale")
        same(test.cluster.call("GET", "/kv/fenced"), 1)
        second.stop()


@scenario()
def cancelled_waiter_does_not_keep_the_lock(test: Context) -> None:
    client = test.driver()
    holder = client.start("lock", name="a", ttl_ms=120000)
    holder.first(1)
    waiter = client.start("lock", name="a", ttl_ms=120000)
    await_waiters(test, "/locks/a", 1)
    waiter.stop()
    holder.stop()
    eventually("a free lock", lambda: not test.cluster.call("GET", "/locks/a")["held"])


@scenario()
def broken_lock_and_revoked_lease_are_lost(test: Context) -> None:
    client = test.driver()
    lock = client.start("lock", name="a", ttl_ms=10000)
    lease = None if "lease" in test.without else client.start("lease", ttl_ms=10000)
    lock.first(1)
    test.cluster.call("DELETE", "/locks/a")
    client.start("put", key="a", value=b"1", under=lock.id).fails("lost", "fence_stale")
    if lease:
        test.cluster.call("DELETE", f"/leases/{lease.first(1)[0]['lease']}")
        lease.fails("lost")
    lock.fails("lost")


@scenario()
def holders_and_waiters_survive_node_failures(test: Context) -> None:
    cluster = test.cluster
    for fault in cluster.faults:
        leader, client = cluster.leader(), test.driver()
        lease = None if "lease" in test.without else client.start("lease", ttl_ms=8000)
        holder = client.start("lock", name="a", ttl_ms=8000)
        if lease:
            client.call("put", key="alive", value=b"1", lease=lease.first(1)[0]["lease"])
        holder.first(1)
        waiter = client.start("lock", name="a", ttl_ms=8000)
        await_waiters(test, "/locks/a", 1)
        with fault(leader):
            time.sleep(11)  # Longer than the TTL and an election.
            if lease:
                same(cluster.call("GET", "/kv/alive"), 1)
            client.call("put", key="fenced", value=b"1", under=holder.id)
            same(waiter.events(), [])
            holder.stop()
            waiter.first(1)
            client.call("put", key="fenced", value=b"2", under=waiter.id)
            waiter.stop()
            if lease:
                lease.stop()
                same(cluster.call("GET", "/kv/alive"), None)


@scenario()
def isolated_holder_finds_out_by_its_own_clock(test: Context) -> None:
    cluster = test.cluster
    for fault in (cluster.paused, cluster.partitioned):
        leadership = test.driver(endpoints=cluster.urls[0], timeout="50s").start(
            "elect", name="a", candidate="a", ttl_ms=3000
        )
        leadership.first(1)
        with fault(0):
            started = time.monotonic()
            leadership.fails("lost")
            assert time.monotonic() - started < 15, "the loss was reported long after the TTL"


@scenario()
def paused_holder_cannot_write(test: Context) -> None:
    client = test.driver()
    old = client.start("lock", name="a", ttl_ms=3000)
    old.first(1)
    with client.paused():
        test.driver().start("lock", name="a", ttl_ms=10000).first(1)
        write = client.start("put", key="a", value=b"1", under=old.id)
    write.fails("lost", "fence_stale")
    old.fails("lost")
    same(test.cluster.call("GET", "/kv/a"), None)


@scenario()
def locks_work_in_shards(test: Context) -> None:
    test.cluster.call("PUT", "/ns/carts", {"shards": 3, "depth": 1})
    client = test.driver(ns="carts")
    for op in ("lock", "elect"):
        for name in ("ann", "bob", "cy", "di"):
            lock = client.start(op, name=name, candidate="a", ttl_ms=10000)
            lock.first(1)
            client.call("put", key=f"{name}/x", value=b"1", under=lock.id)
            lock.stop()
            same(test.cluster.call("GET", f"/ns/carts/kv/{name}/x"), 1)
