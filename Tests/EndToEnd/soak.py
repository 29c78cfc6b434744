"""The traffic of soak.sh, and the verdict on its samples.

soak.py traffic SECONDS PORT...   fails if a kind of traffic was not served
soak.py judge WARMUP SAMPLES      fails if a resource grew after the warm-up
"""

import collections
import http.client
import json
import os
import random
import socket
import statistics
import sys
import threading
import time

KEYS = 200
# Large values fill the log's segments and the byte-limited caches within the warm-up, with few requests.
VALUE = os.urandom(8 << 10).hex()


class Unserved(Exception):
    """A response with an unexpected status."""


class Client:
    """One connection to a node on loopback."""

    def __init__(self, port):
        self.port = port
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=15)

    def call(self, method, target, body=None, headers=None, also=()):
        self.connection.request(method, target, body, {"Accept": "application/json", **(headers or {})})
        response = self.connection.getresponse()
        content = response.read()
        if response.status >= 300 and response.status not in also:
            raise Unserved(f"{method} {target}: {response.status} {content[:200]!r}")
        return content

    def json(self, method, target, document=None):
        if document is None:
            return json.loads(self.call(method, target) or "{}")
        return json.loads(self.call(method, target, json.dumps(document), {"Content-Type": "application/json"}))


def unique():
    return os.urandom(8).hex()


def put(client, number):
    client.call("PUT", f"/kv/data/{number % KEYS}", VALUE)


def get(client, number):
    client.call("GET", f"/kv/data/{number % KEYS}", also=[404])


def delete(client, _):
    client.call("PUT", f"/kv/scratch/{unique()}", "x")
    client.call("DELETE", "/kv?prefix=scratch/")


def transaction(client, number):
    writes = [{"put": {"key": f"txn/{number % 10}", "value": unique()}}, {"incr": {"key": "txn/count", "by": 1}}]
    client.json("POST", "/txn", {"then": writes})


def idempotent(client, number):
    # The record of the key holds the previous value.
    headers = {"Idempotency-Key": unique()}
    for _ in range(2):
        client.call("PUT", f"/kv/once/{number % 10}?prev", VALUE, headers)


def watch(client, _):
    client.call("GET", "/watch?prefix=txn/&max=3&wait=2s", headers={"Accept": "application/x-ndjson"})


def abandoned_poll(client, _):
    revision = client.json("GET", "/cluster")["revision"]
    for target in (f"/kv?prefix=quiet/{unique()}&", "/kv/quiet?"):
        with socket.create_connection(("127.0.0.1", client.port), timeout=5) as connection:
            connection.sendall(f"GET {target}after={revision}&wait=10m HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
            time.sleep(0.05)


def lease(client, number):
    name = unique()
    client.call("POST", f"/leases?ttl=5s&id={name}")
    client.call("PUT", f"/kv/leased/{name}?lease={name}", "up")
    client.call("POST", f"/leases/{name}/renew")
    if number % 2:  # The others expire.
        client.call("DELETE", f"/leases/{name}")


def lock(client, _):
    name = unique()
    token = client.json("POST", f"/locks/{name}/acquire?owner=soak&ttl=5s")["token"]
    client.call("POST", f"/locks/{name}/release?token={token}")


def queue(client, _):
    client.call("POST", "/queues/soak", unique())
    # More than was sent, so that what a failed round left behind is consumed too.
    for item in client.json("POST", "/queues/soak/receive?max=5").get("items", []):
        client.call("POST", f"/queues/soak/ack?receipt={item['receipt']}")


def task(client, _):
    client.json("POST", "/tasks", {"kind": "soak", "payload": unique()})
    for _ in range(2):
        claimed = client.json("POST", "/tasks/claim?worker=soak&kinds=soak")
        if claimed:
            client.call("POST", f"/tasks/{claimed['id']}/complete?token={claimed['token']}", VALUE)


# Rounds per second.
RATES = {put: 40, get: 20, delete: 2, transaction: 5, idempotent: 8, watch: 1, abandoned_poll: 3, lease: 2, lock: 2,
         queue: 3, task: 8}


def traffic(seconds, ports):
    end = time.monotonic() + seconds
    served, failed, last_error = collections.Counter(), collections.Counter(), {}

    def run(kind, rate):
        clients = [Client(port) for port in ports]
        while (began := time.monotonic()) < end:
            client = random.choice(clients)
            try:
                kind(client, served[kind])
                served[kind] += 1
            except (OSError, http.client.HTTPException, Unserved, KeyError, ValueError) as error:
                client.connection.close()
                failed[kind] += 1
                last_error[kind] = repr(error)
            time.sleep(max(0, began + 1 / rate - time.monotonic()))

    threads = [threading.Thread(target=run, args=item, daemon=True) for item in RATES.items()]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for kind in RATES:
        print(f"{kind.__name__}: {served[kind]} served, {failed[kind]} failed {last_error.get(kind, '')}")
    # Requests fail while their node restarts or an election runs.
    return all(served[kind] > 9 * failed[kind] for kind in RATES)


# Column, name, and the allowed growth as a factor and an amount. The log grows and shrinks by segments of 64 MiB.
LIMITS = [(0, "memory (KiB)", 1.1, 4 << 10), (1, "descriptors", 1.0, 10), (2, "disk (KiB)", 1.0, 72 << 10)]


def judge(warmup, path):
    samples = collections.defaultdict(list)
    with open(path) as lines:
        for line in lines:
            second, node, *values = line.split()
            if int(second) >= warmup:
                samples[node].append([int(value) for value in values])
    is_flat = {"n1", "n2", "n3"} <= samples.keys()
    for node, rows in sorted(samples.items()):
        third = len(rows) // 3
        if not third:
            print(f"{node}: too few samples after the warm-up")
            is_flat = False
            continue
        for column, name, factor, amount in LIMITS:
            # Medians, because a checkpoint or a joining node causes a short peak.
            first, last = (statistics.median(row[column] for row in part) for part in (rows[:third], rows[-third:]))
            has_grown = last > first * factor + amount
            is_flat = is_flat and not has_grown
            print(f"{node} {name}: {first:.0f} in the first third, {last:.0f} in the last{': GREW' if has_grown else ''}")
    return is_flat


if __name__ == "__main__":
    if sys.argv[1] == "traffic":
        sys.exit(not traffic(int(sys.argv[2]), [int(port) for port in sys.argv[3:]]))
    sys.exit(not judge(int(sys.argv[2]), sys.argv[3]))
