"""Compares larger clusters with three nodes that have one shard, and whose clients use all three."""

import contextlib
import statistics
from collections import defaultdict

from fixture.node import APIS

from .cgroups import CPULimits
from .meter import Meter
from .rig import Rig, settings_for, started

SHARDS = 48
# Each node's share of a core, so that the nodes and their clients fit on two cores.
PERCENT = 10
LARGE_CLUSTER_PERCENT = 5
LARGE_CLUSTER_NODES = 15
SEPARATE_CLUSTERS = 4


class Comparison(contextlib.ExitStack):
    def __init__(self, program, directory, port, is_secure, threads):
        super().__init__()
        self._program, self._directory, self._port = program, directory, port
        self._is_secure, self._threads = is_secure, threads
        self._meter = Meter(directory, self.enter_context(CPULimits()))

    def growth(self, cells, rounds):
        """Grows one namespace, and returns the median ratio for each cell of nodes, method and route."""
        sizes = sorted({nodes for nodes, _, _ in cells})
        ratios = {}
        with self._rig(0, 3, 1) as baseline, self._rig(3, sizes[-1], SHARDS) as rig:
            for size in sizes:
                rig.grow(size)
                for method in sorted({method for nodes, method, _ in cells if nodes == size}):
                    routes = [cell[2] for cell in cells if cell[:2] == (size, method)]
                    for route, ratio in self._compare(baseline, [rig], method, routes, rounds).items():
                        ratios[size, method, route] = ratio
        return ratios

    def separate_clusters(self):
        """Returns the upper bound for twelve nodes, by method. Each cluster would have its own token, so it needs none."""
        with contextlib.ExitStack() as stack:
            baseline, *rigs = (stack.enter_context(self._rig(3 * index, 3, 1)) for index in range(1 + SEPARATE_CLUSTERS))
            return {method: self._compare(baseline, rigs, method, ["random"], 1)["random"] for method in ("PUT", "GET")}

    def _compare(self, baseline, rigs, method, routes, rounds):
        """Alternates with the baseline, because the machine's speed drifts."""
        is_large = sum(len(rig.cluster.nodes) for rig in rigs) >= LARGE_CLUSTER_NODES
        base, rates = [], defaultdict(list)
        for _ in range(rounds):
            base.append(self._meter.rate([baseline], method, "random", PERCENT))
            for route in routes:
                rates[route].append(self._meter.rate(rigs, method, route, LARGE_CLUSTER_PERCENT if is_large else PERCENT))
        return {route: round(statistics.median(each) / statistics.median(base), 2) for route, each in rates.items()}

    @contextlib.contextmanager
    def _rig(self, nodes_before, nodes, shards):
        settings = settings_for(nodes, self._is_secure, self._threads)
        with started(settings, self._program, self._directory, self._port + nodes_before * len(APIS)) as cluster:
            yield Rig(cluster, shards)
