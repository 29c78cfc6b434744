"""Fills each shard's request outcomes and idempotency records. The soak's own load would need days for that."""

import time
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

from fixture.cluster import ADMIN
from fixture.resources import KIB

from .cluster import DEFAULT, SHARD_COUNTS
from .report import announce

# Enough to reach every shard.
KEYS = 240
# A record holds the previous value, so that fewer fill the cache. Records above 4 KiB would be evicted first.
VALUE = b"v" * (2 * KIB)
CONNECTIONS = 60
BENCH_OPTIONS = ["--no-load", "--keys=1000", "--connections=256", "--duration=5s"]
FILL_SECONDS = 1800


def fill(cluster):
    """Yields the problems."""
    for namespace, groups in ({DEFAULT: 1} | SHARD_COUNTS).items():
        filler = Filler(cluster, namespace, groups)
        announce(f"filling the idempotency records of {namespace}")
        yield from filler.repeat_until_evicted(filler.write(), filler.write)
        announce(f"filling the outcomes of {namespace}")
        yield from filler.repeat_until_evicted(filler.write(has_keys=False), filler.run_benchmark)
        cluster.close_clients()


class Filler:
    def __init__(self, cluster, namespace, groups):
        self._cluster = cluster
        self._path = f"/ns/{namespace}"
        self._groups = groups
        self._clients = [cluster.client(cluster.nodes[index % len(cluster.nodes)], ADMIN) for index in range(CONNECTIONS)]

    def write(self, *, has_keys=True):
        """Writes each key once, and returns the path of one request's outcome for each shard."""

        def write_part(index):
            return [self._put(self._clients[index], number, has_keys) for number in range(index, KEYS, CONNECTIONS)]

        with ThreadPoolExecutor(CONNECTIONS) as pool:
            return {group: path for part in pool.map(write_part, range(CONNECTIONS)) for group, path in part}

    def _put(self, client, number, has_key):
        key = uuid4().hex
        response = client.stream("PUT", f"{self._path}/kv/filler/{number}?prev", VALUE, {"Idempotency-Key": key} if has_key else {})
        response.read()
        group = f"/ns/{response.headers['Parley-Shard']}" if self._groups > 1 else self._path
        return group, f"{group}/requests/" + (f"key:{key}" if has_key else response.headers["Parley-Request-Id"])

    def run_benchmark(self):
        endpoints = ",".join(self._cluster.url(voter) + self._path for voter in self._cluster.voters)
        self._cluster.parley("bench", "put", *BENCH_OPTIONS, f"--endpoints={endpoints}")

    def repeat_until_evicted(self, outcomes, action):
        if len(outcomes) != self._groups:
            yield f"the writes have reached only {sorted(outcomes)}"
        deadline = time.monotonic() + FILL_SECONDS
        while kept := self._kept(outcomes.values()):
            if time.monotonic() > deadline:
                yield f"{kept} are still known after {FILL_SECONDS} s"
                return
            action()

    def _kept(self, paths):
        return [path for path in paths if self._clients[0].get(path).json()["outcome"] != "expired"]
