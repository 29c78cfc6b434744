"""Starts all clients. Their rates are low, because they share the machine with the nodes."""

import itertools

from fixture.cluster import SHARDED

from . import locks, traffic
from .cluster import APPS, DEFAULT, RESTORED
from .kubernetes import Kubernetes
from .nomad import Nomad
from .tasks import Tasks
from .writers import Writer

WRITE_INTERVAL_SECONDS = {DEFAULT: 1, SHARDED: 0.25, RESTORED: 0.5}
NATIVE_LOCK_NAMESPACES = [DEFAULT, APPS, SHARDED, SHARDED, SHARDED, SHARDED]
# A voter and a host.
COMPATIBLE_LOCK_NODES = [0, 3]
WORKERS = 2


def create_loads(cluster, restores, cleanup):
    """Yields one at a time. Start each at once, because it may hold a lock already."""
    numbers = itertools.count()

    def connect(namespace):
        return cleanup.enter_context(cluster.library_client(namespace, next(numbers)))

    yield Kubernetes(cluster, cleanup)
    yield Nomad(cluster, cleanup)
    for namespace, interval in WRITE_INTERVAL_SECONDS.items():
        yield Writer(connect(namespace), namespace, interval, restores if namespace == RESTORED else ())
    yield Tasks(connect(APPS), [connect(APPS) for _ in range(WORKERS)])
    for number, namespace in enumerate(NATIVE_LOCK_NAMESPACES):
        yield locks.NativeHolder(connect(namespace), namespace, number, cleanup)
    for api, number in itertools.product(locks.COMPATIBLE_LOCKS, COMPATIBLE_LOCK_NODES):
        yield locks.CompatibleHolder(cluster, api, number)
    yield from traffic.loads(cluster)
