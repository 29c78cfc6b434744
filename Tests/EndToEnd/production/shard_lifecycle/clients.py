"""Clients that write, lock and watch through whichever nodes are running."""

import http.client
import json
import random
import time
from collections import defaultdict
from http import HTTPStatus

from fixture.client import Response, StatusError
from fixture.cluster import ADMIN, SHARDED
from long_soak.load import DataLossError, Load
from model import Write

PATH = f"/ns/{SHARDED}"
# Only the first segment of a key selects its shard, so these keys have no slash.
PREFIX = "w-"
TTL = "20s"
FAILURES = (OSError, http.client.HTTPException, StatusError)
WRITE_INTERVAL_SECONDS = 0.1
RETRY_SECONDS = 0.2
RENEWAL_SECONDS = 2
OVERWRITTEN_KEYS = 150
CYCLED_LOCKS = 24


class Roamer:
    """Sends each request to a random running node."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._clients = {}

    def connection(self):
        node = random.choice([node for node in list(self._cluster.nodes) if node.process])
        # A restart has closed the earlier connection.
        key = (node, node.process)
        if key not in self._clients:
            self._clients[key] = self._cluster.client(node, ADMIN)
        return self._clients[key]

    def request(self, method, path, body=None, key=None):
        """No fault excuses a status that a client must not retry."""
        client = self.connection()
        try:
            response = client.stream(method, path, body, {"Idempotency-Key": key} if key else None)
            return Response(response.headers, response.read())
        except FAILURES as error:
            client.close()
            reject_final(error)
            raise

    def lines(self, path):
        client = self.connection()
        try:
            with client.stream("GET", path) as stream:
                for text in stream:
                    line = json.loads(text)
                    if "error" in line:
                        raise StatusError(f"GET {path}", line["error"]["status"], text)
                    yield line
        except StatusError as error:
            reject_final(error)
            raise
        finally:
            client.close()


def reject_final(error):
    is_final = isinstance(error, StatusError) and error.status < HTTPStatus.INTERNAL_SERVER_ERROR
    if is_final and error.status not in (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS):
        raise DataLossError(error) from error


class Inserter(Load):
    """Writes each key once and without a retry, so that no later write can hide a loss."""

    def __init__(self, cluster, model, number):
        super().__init__(f"inserter{number}", WRITE_INTERVAL_SECONDS)
        self._roamer, self._model = Roamer(cluster), model

    def step(self, number):
        key = f"{PREFIX}{self.name}-{number}-{len(self.errors)}"
        write = Write(key, key, time.time())
        self._model.writes[key].append(write)
        try:
            self._roamer.request("PUT", f"{PATH}/kv/{key}", key.encode())
        except StatusError as error:
            if '"applied":"no"' in str(error):
                self._model.writes[key].clear()
            raise
        write.acknowledged = time.time()
        if self._roamer.request("GET", f"{PATH}/kv/{key}").body != key.encode():
            raise DataLossError(f"{key} has another value")


class Overwriter(Load):
    """Puts, overwrites and deletes its keys in turn, and repeats each write until it is acknowledged."""

    def __init__(self, cluster, model, number):
        super().__init__(f"overwriter{number}", WRITE_INTERVAL_SECONDS)
        self._roamer, self._model = Roamer(cluster), model

    def step(self, number):
        visit, index = divmod(number, OVERWRITTEN_KEYS)
        key = f"{PREFIX}{self.name}-{index}"
        writes = self._model.writes[key]
        if len(writes) == visit:
            writes.append(Write(key, None if visit and (visit + index) % 3 == 0 else str(number), time.time()))
        method, body = ("PUT", writes[-1].value.encode()) if writes[-1].value else ("DELETE", None)
        self._roamer.request(method, f"{PATH}/kv/{key}", body, key=f"{self.name}-{number}")
        writes[-1].acknowledged = time.time()


class Holder(Load):
    """Keeps a lock with renewals, and shows with a fenced write that the cluster agrees."""

    def __init__(self, cluster, number):
        super().__init__(f"held{number}", RENEWAL_SECONDS)
        self._roamer = Roamer(cluster)
        self._lock = f"{PATH}/locks/{self.name}"
        self._grant = self._roamer.request("POST", f"{self._lock}/acquire?owner=a&ttl={TTL}")
        self._token = self._grant.json()["token"]

    def step(self, _):
        self._roamer.request("POST", f"{self._lock}/renew?token={self._token}")
        # A key with the lock's name is in its shard.
        self._roamer.request("PUT", f"{PATH}/kv/{self.name}?fence={self.name}:{self._token}", b"")

    def lost_data(self):
        holder = self._roamer.request("GET", self._lock).json().get("holder")
        if not holder or holder["token"] != self._token:
            yield f"the holder is {holder}, instead of the token {self._token}"


class StreamHolder(Holder):
    """Keeps a lock with a `hold`, at the path that its lease had at first."""

    def step(self, _):
        for _ in self._roamer.lines(f"/ns/{self._grant.headers['Parley-Shard']}/leases/{self._grant.json()['lease']}/hold"):
            self._record_progress()
            if self._stopped.is_set():
                return


class Cycler(Load):
    """Acquires and releases locks in turn, whose fencing tokens must rise."""

    def __init__(self, cluster):
        super().__init__("cycler", RETRY_SECONDS)
        self._roamer = Roamer(cluster)
        self._tokens = defaultdict(int)

    def step(self, number):
        lock = f"{PATH}/locks/cycled{number // 2 % CYCLED_LOCKS}"
        key = f"{self.name}-{number}"
        if number % 2:
            self._roamer.request("POST", f"{lock}/release?token={self._tokens[lock]}", key=key)
            return
        token = self._roamer.request("POST", f"{lock}/acquire?owner=a&ttl=2m", key=key).json()["token"]
        if token <= self._tokens[lock]:
            raise DataLossError(f"the token of {lock} went from {self._tokens[lock]} to {token}")
        self._tokens[lock] = token


class Watcher(Load):
    """Follows all shards from a position, and resumes as the manual says."""

    def __init__(self, cluster, name, position):
        super().__init__(name, RETRY_SECONDS)
        self.events = defaultdict(list)
        self._roamer, self._position = Roamer(cluster), position

    def step(self, _):
        events = []
        for line in self._roamer.lines(f"{PATH}/watch?prefix={PREFIX}&from={self._position}"):
            events += line.get("events", [])
            if "position" in line:
                for event in events:
                    self.events[event["key"]].append(event.get("value"))
                events, self._position = [], line["position"]
                self._record_progress()
            if self._stopped.is_set():
                return
