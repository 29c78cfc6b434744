"""Holds native, etcd and Consul locks from the start to the end."""

import http.client
from types import SimpleNamespace

import parley
import rolling_load
from fixture.client import LOOPBACK

from .load import DataLossError, Load

TTL_SECONDS = 15
INTERVAL_SECONDS = 3
COMPATIBLE_LOCKS = {"etcd": rolling_load.EtcdLock, "consul": rolling_load.ConsulLock}


class NativeHolder(Load):
    """The library renews the lock, and a fenced write shows that the cluster agrees."""

    def __init__(self, client, namespace, number, cleanup):
        super().__init__(f"lock {number} in {namespace}", INTERVAL_SECONDS)
        self._client = client
        self._lock = cleanup.enter_context(client.lock(f"held-{number}", ttl=TTL_SECONDS, wait=0))

    def step(self, number):
        try:
            # A key with the lock's name is in its shard.
            self._client.put(self._lock.name, str(number), fence=self._lock)
        except parley.LostError as error:
            raise DataLossError(error) from error


class FailoverClient(rolling_load.Client):
    """Uses the fixture's ports and the current token."""

    def __init__(self, cluster, api, number):
        self._cluster = cluster
        self._ports = cluster.ports(api)
        super().__init__(SimpleNamespace(ca=cluster.ca, token_file=cluster.token_file), self._ports[0], number)

    def connect(self):
        port = self._ports[self.node % len(self._ports)]
        return http.client.HTTPSConnection(LOOPBACK, port, timeout=rolling_load.ATTEMPT_TIMEOUT, context=self.tls)

    def request(self, *arguments):
        self.headers = self._cluster.authorization()
        return super().request(*arguments)


class CompatibleHolder(Load):
    def __init__(self, cluster, api, number):
        super().__init__(f"{api} lock {number}", INTERVAL_SECONDS)
        self._lock = COMPATIBLE_LOCKS[api](FailoverClient(cluster, api, number), number, TTL_SECONDS)

    def step(self, _):
        try:
            is_held = self._lock.renew() and self._lock.is_held()
        except rolling_load.RejectedError as error:
            raise DataLossError(error) from error
        if not is_held:
            raise DataLossError("the lock has expired")
