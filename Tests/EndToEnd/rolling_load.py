"""The clients of rolling-operations.sh: writers, and holders of native, etcd and Consul locks.

On SIGTERM it reads back every acknowledged write and every lock, and prints its figures as JSON.
"""

import argparse
import base64
import http.client
import json
import signal
import ssl
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ATTEMPT_TIMEOUT = 3
REQUEST_TIMEOUT = 60
RETRY_DELAY = 0.05
WRITE_INTERVAL = 0.01
MAX_RUN_TIME = 3600
LOCKS_PER_CLIENT = 10


class RejectedError(Exception):
    """A response on which a client does not retry."""


class Client:
    """Keeps one connection to a node, and fails over to the next node."""

    def __init__(self, options, first_port, node):
        self.options = options
        self.first_port = first_port
        self.node = node
        self.tls = ssl.create_default_context(cafile=options.ca)
        self.headers = {"Authorization": "Bearer " + options.token_file.read_text().strip()}
        self.connection = self.connect()
        self.longest_request = 0

    def connect(self):
        port = self.first_port + self.node % self.options.nodes
        return http.client.HTTPSConnection("127.0.0.1", port, timeout=ATTEMPT_TIMEOUT, context=self.tls)

    def request(self, method, path, body=None, headers=None):
        began = time.monotonic()
        while True:
            try:
                self.connection.request(method, path, body, self.headers | (headers or {}))
                response = self.connection.getresponse()
                text = response.read().decode()
                failure = f"{response.status} {text}"
                # etcd's gateway reports the errors of a stream in the body.
                if response.status < 300 and text and not text.startswith('{"error"'):
                    self.longest_request = max(self.longest_request, time.monotonic() - began)
                    return json.loads(text)
                if 300 <= response.status < 500 and response.status not in (408, 429):
                    raise RejectedError(f"{method} {path}: {failure}")
            except (OSError, http.client.HTTPException) as error:
                failure = repr(error)
            if time.monotonic() - began > REQUEST_TIMEOUT:
                raise TimeoutError(f"{method} {path}: {failure}")
            self.connection.close()
            self.node += 1
            self.connection = self.connect()
            time.sleep(RETRY_DELAY)


def namespace(number):
    """Most of the native load goes to the shards, and the rest to the default namespace."""
    return "" if number % 8 == 7 else "/ns/load"


class NativeLock:
    def __init__(self, client, number, ttl):
        self.client = client
        self.path = f"{namespace(number)}/locks/lock-{number}"
        headers = {"Idempotency-Key": f"lock-{number}"}
        self.token = client.request("POST", f"{self.path}/acquire?ttl={ttl}s", headers=headers)["token"]

    def renew(self):
        return self.client.request("POST", f"{self.path}/renew?token={self.token}")["remaining_ms"] > 0

    def is_held(self):
        return self.client.request("GET", f"{self.path}/check?token={self.token}")["valid"]


class EtcdLock:
    def __init__(self, client, number, ttl):
        self.client = client
        self.lease = self.call("lease/grant", TTL=ttl)["ID"]
        name = base64.b64encode(f"etcd/{number}".encode()).decode()
        self.key = self.call("lock/lock", name=name, lease=self.lease)["key"]

    def call(self, path, **fields):
        return self.client.request("POST", f"/v3/{path}", json.dumps(fields))

    def renew(self):
        return int(self.call("lease/keepalive", ID=self.lease)["result"].get("TTL", 0)) > 0

    def is_held(self):
        return [pair["lease"] for pair in self.call("kv/range", key=self.key).get("kvs", [])] == [self.lease]


class ConsulLock:
    def __init__(self, client, number, ttl):
        self.client = client
        self.path = f"/v1/kv/consul/{number}"
        self.session = client.request("PUT", "/v1/session/create", json.dumps({"TTL": f"{ttl}s"}))["ID"]
        if not client.request("PUT", f"{self.path}?acquire={self.session}", "held"):
            raise RejectedError(f"{self.path} was not acquired")

    def renew(self):
        return bool(self.client.request("PUT", f"/v1/session/renew/{self.session}"))

    def is_held(self):
        return self.client.request("GET", f"{self.path}?consistent")[0].get("Session") == self.session


def succeeds(operation):
    try:
        if operation():
            return True
        reason = "the lock has expired"
    except RejectedError as error:
        reason = error
    print(f"{time.strftime('%T')} {operation.__qualname__}: {reason}", file=sys.stderr)
    return False


def hold(options, index, numbers, started, stop):
    """Renews some locks of one API three times per TTL."""
    apis = [(NativeLock, options.native_port), (EtcdLock, options.etcd_port), (ConsulLock, options.consul_port)]
    kind, port = apis[index % len(apis)]
    client = Client(options, port, index)
    try:
        locks = [kind(client, number, options.ttl) for number in numbers]
    finally:
        started.release()
    renewals = 0
    due = time.monotonic()
    while not stop.wait(max(0, due - time.monotonic())):
        due = time.monotonic() + options.ttl / 3
        locks = [lock for lock in locks if succeeds(lock.renew)]
        renewals += len(locks)
    held = sum(succeeds(lock.is_held) for lock in locks)
    return {"held": held, "renewals": renewals, "longest": client.longest_request}


def write(options, index, stop):
    """Writes a new key each time, so that no later write can hide a loss."""
    client = Client(options, options.native_port, index)

    def path(number):
        return f"{namespace(number)}/kv/writer-{index}/{number}"

    def is_stored(number):
        try:
            return client.request("GET", path(number)) == number
        except RejectedError as error:
            print(error, file=sys.stderr)
            return False

    count = 0
    while not stop.wait(WRITE_INTERVAL):
        client.request("PUT", path(count), str(count))
        count += 1
    longest = client.longest_request
    return {"count": count, "lost": count - sum(map(is_stored, range(count))), "longest": longest}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("nodes", "native-port", "etcd-port", "consul-port", "locks", "ttl", "writers"):
        parser.add_argument(f"--{name}", type=int, required=True)
    for name in ("ca", "token-file", "started-file"):
        parser.add_argument(f"--{name}", type=Path, required=True)
    options = parser.parse_args()
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    started = threading.Semaphore(0)
    stop = threading.Event()
    clients = max(3, options.locks // LOCKS_PER_CLIENT)
    with ThreadPoolExecutor(clients + options.writers) as pool:
        writers = [pool.submit(write, options, index, stop) for index in range(options.writers)]
        holders = []
        for index in range(clients):
            holders.append(pool.submit(hold, options, index, range(index, options.locks, clients), started, stop))
            started.acquire()
        if not any(task.done() for task in writers + holders):
            options.started_file.touch()
            signal.sigtimedwait([signal.SIGTERM], MAX_RUN_TIME)
        stop.set()
    writes = [task.result() for task in writers]
    locks = [task.result() for task in holders]
    figures = {
        "writes": sum(result["count"] for result in writes),
        "writes_lost": sum(result["lost"] for result in writes),
        "longest_write_s": round(max(result["longest"] for result in writes), 2),
        "locks_held": sum(result["held"] for result in locks),
        "renewals": sum(result["renewals"] for result in locks),
        "longest_lock_request_s": round(max(result["longest"] for result in locks), 2),
    }
    print(json.dumps(figures))


if __name__ == "__main__":
    main()
