"""Clients that write, hold locks and watch in a namespace while a test changes the cluster."""

import http.client
import json
import random
import threading
import time

from fixture.client import StatusError
from fixture.cluster import ADMIN
from fixture.waiting import wait_until

WRITERS = 4
LOCKS = 6
FAILURES = (OSError, http.client.HTTPException, StatusError)


class Traffic:
    """Writes each key once, so that no later write can hide a loss. Its clients use `nodes`."""

    def __init__(self, cluster, namespace, nodes):
        self.path = f"/ns/{namespace}"
        # The time of each acknowledgement.
        self.written = {}
        self.errors = []
        self.longest_seconds = 0
        self._cluster = cluster
        self._nodes = nodes
        self._watched = []
        self._is_writing = True
        self._is_watching = True
        self._position = None
        self._holds = {f"lock{index}": self._hold(f"lock{index}", index) for index in range(LOCKS)}
        self._writers = [threading.Thread(target=self._write, args=[index], daemon=True) for index in range(WRITERS)]
        threading.Thread(target=self._watch, daemon=True).start()
        wait_until("the watch has begun", lambda: self._position)
        for writer in self._writers:
            writer.start()

    def stop(self):
        """Checks that no key, lock or event was lost."""
        self._is_writing = False
        for writer in self._writers:
            writer.join()
        admin = self._client(0)
        assert self.written
        assert set(self.written) <= stored_keys(admin, self.path)
        for name, (token, _) in self._holds.items():
            assert admin.get(f"{self.path}/locks/{name}").json()["holder"]["token"] == token
        wait_until("the watch has every write", lambda: set(self.written) <= set(self._watched))
        self._is_watching = False
        assert len(self._watched) == len(set(self._watched))

    def _client(self, index):
        return self._cluster.client(self._nodes[index % len(self._nodes)], ADMIN)

    def _hold(self, name, index):
        stream = self._client(index).stream("POST", f"{self.path}/locks/{name}/acquire?owner=a&ttl=20s&hold")
        return json.loads(stream.readline())["token"], stream

    def _write(self, index):
        clients = [self._client(each) for each in range(len(self._nodes))]
        choice = random.Random(index)
        count = 0
        while self._is_writing:
            count += 1
            key = f"w{index}-{count % 97}/{count}"
            writer, reader = choice.choice(clients), choice.choice(clients)
            start = time.monotonic()
            try:
                writer.put(f"{self.path}/kv/{key}", key.encode())
                self.written[key] = time.time()
                self.longest_seconds = max(self.longest_seconds, time.monotonic() - start)
                reader.get(f"{self.path}/kv/{key}")
            except FAILURES as error:
                self.errors.append(error)
                writer.close()
                reader.close()
            time.sleep(0.01)

    def _watch(self):
        attempts = 0
        while self._is_watching:
            attempts += 1
            start = f"from={self._position}" if self._position else "snapshot"
            keys = []
            try:
                for text in self._client(attempts).stream("GET", f"{self.path}/watch?prefix=w&{start}"):
                    line = json.loads(text)
                    keys += [event["key"] for event in line.get("events", [])]
                    if "position" in line:
                        self._watched += keys
                        keys, self._position = [], line["position"]
            except (*FAILURES, ValueError):
                time.sleep(0.1)


def stored_keys(client, path):
    keys, cursor = set(), ""
    while True:
        page = client.get(f"{path}/kv?prefix=w&limit=5000{cursor}").json()
        keys |= {item["key"] for item in page["items"]}
        if not page.get("next"):
            return keys
        cursor = f"&cursor={page['next']}"
