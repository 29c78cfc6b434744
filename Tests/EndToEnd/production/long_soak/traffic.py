"""The requests of ../../soak.py, which leave a constant amount of data, on all nodes in turn."""

import http.client

import soak
from fixture.client import LOOPBACK

from .cluster import REQUEST_SECONDS
from .load import Load

# This rate fills two log segments in twenty minutes, so a log that is never truncated exceeds its allowance.
PUT_INTERVAL_SECONDS = 0.125
MIXED_INTERVAL_SECONDS = 0.5
# Without the kinds that fill caches, which at this rate would take hours to reach their limits.
MIXED_KINDS = [soak.get, soak.delete, soak.transaction, soak.watch, soak.lease, soak.lock, soak.queue]


class SecuredClient(soak.Client):
    def __init__(self, cluster, port):
        super().__init__(port)
        self._cluster = cluster
        self.connection = http.client.HTTPSConnection(LOOPBACK, port, timeout=REQUEST_SECONDS, context=cluster.tls_context())

    def call(self, method, target, body=None, headers=None, also=()):
        return super().call(method, target, body, self._cluster.authorization() | (headers or {}), also)


class Traffic(Load):
    claim = "they are served"

    def __init__(self, cluster, name, kinds, interval):
        super().__init__(name, interval)
        self._kinds = kinds
        self._clients = [SecuredClient(cluster, port) for port in cluster.ports()]

    def step(self, number):
        client = self._clients.pop(0)
        self._clients.append(client)
        repetition, index = divmod(number, len(self._kinds))
        try:
            self._kinds[index](client, repetition)
        except Exception:
            client.connection.close()
            raise


def loads(cluster):
    yield Traffic(cluster, "large values", [soak.put], PUT_INTERVAL_SECONDS)
    yield Traffic(cluster, "mixed requests", MIXED_KINDS, MIXED_INTERVAL_SECONDS)
