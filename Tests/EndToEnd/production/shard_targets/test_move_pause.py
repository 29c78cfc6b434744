"""A move pauses a shard only briefly, whatever its size."""

import itertools
import json
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixture import shards
from fixture.cluster import ADMIN
from fixture.resources import KIB, MIB
from fixture.waiting import wait_until

SIZES_MIB = [int(size) for size in (os.environ.get("MOVE_MIB") or "10 1024").split()]
MAX_PAUSE_SECONDS = 0.5
NAME = "moved"
VALUE = "v" * KIB
BATCH_KEYS = 4096
WRITE_INTERVAL_SECONDS = 0.005
# The writer also sees the time after the move, when the source drops the shard and the destination saves it.
MARGIN_SECONDS = 5
MOVE_SECONDS = 600


def sized(mib):
    """A shard moves only to nodes with room for twice its size. A full backup every minute would be unusual at 1 GiB."""
    fields = {"shards": 0, "sync_delay_ms": 0, "backups": False, "etcd": False, "consul": False}
    return pytest.param(mib, marks=pytest.mark.cluster(memory_limit=f"{1024 + 6 * mib}MiB", **fields))


def fill(admin, prefix, mib):
    for first in range(0, mib * MIB // len(VALUE), BATCH_KEYS):
        numbers = range(first, min(first + BATCH_KEYS, mib * MIB // len(VALUE)))
        body = "".join(f'{{"key":"{prefix}/{number:08}","value":"{VALUE}"}}\n' for number in numbers).encode()
        report = admin.stream("POST", f"/ns/{NAME}/kv?timeout=50s", body, {"Content-Type": "application/x-ndjson"}).read()
        assert json.loads(report.splitlines()[-1])["applied"] == len(numbers)


def write(client, key, stopped):
    """Returns the time of each acknowledgement. Every write must succeed."""
    times = []
    while not stopped.wait(WRITE_INTERVAL_SECONDS):
        client.put(f"/ns/{NAME}/kv/{key}", b"v")
        times.append(time.monotonic())
    return times


def longest_gap(times):
    return max(after - before for before, after in itertools.pairwise(times))


@pytest.mark.parametrize("mib", map(sized, SIZES_MIB))
def test_move_pauses_a_shard_briefly(cluster, checks, mib):
    checks.allow_moves()
    cluster.declare_fault()
    admin = cluster.client(user=ADMIN)
    cluster.create_namespace(NAME, shards=2, depth=1, nodes=[node.name for node in cluster.voters])
    prefixes = shards.prefixes(admin, NAME)
    fill(admin, prefixes[f"{NAME}.0"], mib)
    count = admin.get(f"/ns/{NAME}/kv?count").json()["count"]
    hosts = [host.name for host in cluster.hosts]

    def has_moved():
        status = admin.get(f"/ns/{NAME}.0").json()
        return status["state"] == "ready" and set(status["nodes"]) == set(hosts)

    stopped = threading.Event()
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, cluster.client(user=ADMIN), f"{prefixes[name]}/0000", stopped) for name in sorted(prefixes)]
        try:
            time.sleep(MARGIN_SECONDS)
            start = time.monotonic()
            cluster.parley("ns", "set", f"{NAME}.0", f"--nodes={','.join(hosts)}", f"--endpoints={cluster.url(cluster.voters[0])}")
            wait_until("the shard has moved", has_moved, MOVE_SECONDS)
            seconds = time.monotonic() - start
            time.sleep(MARGIN_SECONDS)
        finally:
            stopped.set()
    moved, neighbour = (writer.result() for writer in writers)
    before = [each for each in moved if each < start]
    pause = longest_gap(moved[len(before) - 1 :])
    print(
        f"{mib} MiB moved in {seconds:.1f} s. The longest gap between writes was {pause * 1000:.0f} ms;"
        f" {longest_gap(before) * 1000:.0f} ms before the move, and {longest_gap(neighbour) * 1000:.0f} ms in the shard that stayed."
    )
    assert len(set(shards.groups(admin, NAME).values())) == len(prefixes)
    assert admin.get(f"/ns/{NAME}/kv?count").json()["count"] == count
    checks.expect(pause < MAX_PAUSE_SECONDS, f"pause: {pause:.3f} s")
