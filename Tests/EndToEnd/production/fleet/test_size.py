"""An idle host must cost about as much among 200 nodes as among 30. The nodes preallocate 27 GB of disk."""

import statistics
import time
from pathlib import Path

import pytest
from fixture.resources import measure

VOTERS = 3
SIZES = (30, 200)
BATCH = 20
# Idle connections close after a minute.
SETTLE_SECONDS = 75
IDLE_SECONDS = 15
JOIN_SECONDS = 180
MAX_GROWTH = 2


def loopback_bytes():
    return int(Path("/proc/net/dev").read_text().partition("lo:")[2].split()[0])


def idle_cost(cluster):
    time.sleep(SETTLE_SECONDS)
    before = {node: node.cpu_milliseconds() for node in cluster.hosts}
    sent = loopback_bytes()
    time.sleep(IDLE_SECONDS)
    traffic = (loopback_bytes() - sent) / len(cluster.nodes)
    cpu = statistics.median(node.cpu_milliseconds() - start for node, start in before.items())
    connections = sum(usage.peer_connections.total() for usage in measure(cluster.nodes).values())
    return {
        "CPU ms/s": round(cpu / IDLE_SECONDS, 1),
        "bytes/s": round(traffic / IDLE_SECONDS),
        "connections": round(connections / len(cluster.nodes), 1),
    }


@pytest.mark.cluster(hosts=0, spares=SIZES[-1] - VOTERS, shards=0, isolated=True, sync_delay_ms=0, backups=False)
def test_idle_cost_does_not_grow(cluster, checks):
    checks.allow_moves()
    cluster.declare_fault()
    cluster.availability_timeout = JOIN_SECONDS
    costs = []
    for size in SIZES:
        while len(cluster.nodes) < size:
            start = time.monotonic()
            cluster.add_hosts(min(BATCH, size - len(cluster.nodes)))
            print(f"{len(cluster.nodes)} nodes are ready after {time.monotonic() - start:.0f} s more", flush=True)
        costs.append(idle_cost(cluster))
        print(f"{size} nodes: {costs[-1]}", flush=True)
    assert [name for name, cost in costs[-1].items() if cost > MAX_GROWTH * costs[0][name]] == []
