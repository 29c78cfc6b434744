"""Placement parts hot shards by itself, and then settles."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixture import shards
from fixture.cluster import ADMIN
from fixture.waiting import wait_until

NAME = "hot"
CLIENTS_PER_SHARD = 3
# Together well above the 100 requests a second from which a shard is hot.
INTERVAL_SECONDS = 0.01
PART_SECONDS = 90
# Longer than the samples from which placement takes a shard's rate.
QUIET_SECONDS = 25


def use(client, key, stopped):
    while not stopped.wait(INTERVAL_SECONDS):
        client.put(f"/ns/{NAME}/kv/{key}", b"v")
        client.get(f"/ns/{NAME}/kv/{key}")


@pytest.mark.cluster(shards=0, sync_delay_ms=0, etcd=False, consul=False)
def test_hot_shards_are_parted_and_placement_settles(cluster, checks):
    checks.allow_moves()
    cluster.declare_fault()
    admin = cluster.client(user=ADMIN)
    cluster.create_namespace(NAME, shards=8, depth=1)
    wait_until("the shards are spread", lambda: shards.is_spread(admin, NAME, 2))
    prefixes, initial = shards.prefixes(admin, NAME), shards.groups(admin, NAME)
    hot = [name for name, group in initial.items() if group == initial[f"{NAME}.0"]][:2]

    def are_parted():
        current = shards.groups(admin, NAME)
        return current[hot[0]] != current[hot[1]]

    stopped, start = threading.Event(), time.monotonic()
    with ThreadPoolExecutor(len(hot) * CLIENTS_PER_SHARD) as pool:
        clients = [
            pool.submit(use, cluster.client(node, ADMIN), f"{prefixes[name]}/{node.name}", stopped)
            for name in hot
            for node in cluster.nodes[:CLIENTS_PER_SHARD]
        ]
        try:
            wait_until("the hot shards are in different groups", are_parted, PART_SECONDS)
            print(f"the hot shards were parted after {time.monotonic() - start:.0f} s")
            wait_until("the groups have equal shares again", lambda: shards.is_spread(admin, NAME, 2))
            settled, deadline = shards.groups(admin, NAME), time.monotonic() + QUIET_SECONDS
            while time.monotonic() < deadline:
                assert shards.groups(admin, NAME) == settled
                time.sleep(0.2)
        finally:
            stopped.set()
    for client in clients:
        client.result()
    assert are_parted()
    # One hot shard has left, and another shard has taken its place.
    assert sum(settled[name] != initial[name] for name in initial) == len(hot)
