"""Samples the nodes' resources, and checks that they level off."""

import statistics
import time
from collections import defaultdict

from fixture.checks import CONNECTIONS_PER_PEER
from fixture.resources import KIB, measure

from .report import say, timestamp

SAMPLE_SECONDS = 5
MEMORY = "memory (KiB)"
DESCRIPTORS = "descriptors"
CONNECTIONS = "connections"
PEER_CONNECTIONS = "connections to peers"
DISK = "disk (KiB)"
# The allowed growth. The clients keep adding keys, and the log grows and shrinks by segments of 64 MiB.
ALLOWANCES = {MEMORY: 3 * KIB, DESCRIPTORS: 10, CONNECTIONS: 10, DISK: 72 * KIB}


def _figures(usage):
    to_peers = usage.peer_connections.total() + usage.reset_connections
    return {
        MEMORY: usage.memory_bytes // KIB,
        DESCRIPTORS: usage.descriptors.total(),
        CONNECTIONS: usage.client_connections + to_peers,
        PEER_CONNECTIONS: to_peers,
        DISK: usage.disk_bytes // KIB,
    }


def sample_until(cluster, deadline):
    """Returns each node's samples, and appends them to samples.log."""
    samples = defaultdict(list)
    while True:
        with (cluster.directory / "samples.log").open("a") as log:
            for node, usage in measure(cluster.nodes).items():
                samples[node.name].append(_figures(usage))
                print(timestamp(), node.name, samples[node.name][-1], file=log)
        remaining = deadline - time.monotonic()
        if remaining <= 0:
            return samples
        time.sleep(min(remaining, SAMPLE_SECONDS))


def _medians(rows, resource):
    """Of the first and the last third. A snapshot or a backup causes a short peak, which a median ignores."""
    third = len(rows) // 3
    return [statistics.median_low(row[resource] for row in part) for part in (rows[:third], rows[-third:])]


def growth(samples, resource):
    medians = {name: _medians(rows, resource) for name, rows in samples.items()}
    say(f"{resource}: " + ", ".join(f"{name} {first} to {last}" for name, (first, last) in medians.items()))
    for name, (first, last) in medians.items():
        if last > first + ALLOWANCES[resource]:
            yield f"{name} has grown from {first} to {last}"


def excess_peer_connections(samples):
    """Finds the connections that the faults have left behind, which no longer grow."""
    limit = CONNECTIONS_PER_PEER * (len(samples) - 1)
    for name, rows in samples.items():
        _, last = _medians(rows, PEER_CONNECTIONS)
        if last > limit:
            yield f"{name} has {last}, and the limit is {limit}"
