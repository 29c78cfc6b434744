"""Deletes a large namespace and restores it, while nine others are busy. Used by online-restore-load.sh.

usage: online_restore_load.py MEGABYTES LIMIT_BYTES PID...   PARLEY_BIN and the client's variables are set
"""

import datetime
import hashlib
import http.client
import json
import os
import random
import ssl
import subprocess
import sys
import threading
import time
from urllib.parse import urlsplit

MEGABYTES, LIMIT = int(sys.argv[1]), int(sys.argv[2])
PIDS = sys.argv[3:]
PORTS = [urlsplit(url).port for url in os.environ["PARLEY_ENDPOINTS"].split(",")]
VALUE_BYTES = 10_000
BATCH = 100
OTHERS = 9
INTERVAL = 0.04
BASELINE_SECONDS = 30
SLOW = 0.25
samples, errors, peaks = [], [], dict.fromkeys(PIDS, 0)
stopping = threading.Event()


class Client:
    def __init__(self, number):
        context = ssl.create_default_context(cafile=os.environ["PARLEY_CA"])
        self.connection = http.client.HTTPSConnection("127.0.0.1", PORTS[number % len(PORTS)], context=context, timeout=60)

    def __call__(self, method, target, body=None, headers=None):
        headers = {"Authorization": "Bearer " + os.environ["PARLEY_AUTH_TOKEN"], **(headers or {})}
        self.connection.request(method, target, body, headers)
        response = self.connection.getresponse()
        return response.status, response.read()


def parley(*arguments):
    return subprocess.run([os.environ["PARLEY_BIN"], *arguments], check=True, stdout=subprocess.DEVNULL)


def digest(key, value):
    return int.from_bytes(hashlib.blake2b(f"{key}={value}".encode(), digest_size=16).digest(), "big")


def fill():
    """Returns the number of keys, and a digest that does not depend on their order."""
    client, generator, total = Client(0), random.Random(1), 0
    count = MEGABYTES * 1_000_000 // VALUE_BYTES
    for start in range(0, count, BATCH):
        items = [{"key": f"k{n}", "value": generator.randbytes(VALUE_BYTES // 2).hex()} for n in range(start, start + BATCH)]
        body = "".join(json.dumps(item) + "\n" for item in items)
        for _ in range(100):
            status, text = client("POST", "/ns/big/kv?timeout=30s", body, {"Content-Type": "application/x-ndjson"})
            if status < 300:
                break
            time.sleep(0.3)
        assert status < 300, text
        for item in items:
            total ^= digest(item["key"], item["value"])
    return count, total


def contents():
    count = total = 0
    with subprocess.Popen([os.environ["PARLEY_BIN"], "export", "--ns", "big"], stdout=subprocess.PIPE) as export:
        for line in export.stdout:
            item = json.loads(line)
            count, total = count + 1, total ^ digest(item["key"], item["value"])
    return count, total


def keep_busy(number):
    """An open loop: a request's latency counts from the time at which it was due."""
    client, due, step = Client(number), time.monotonic() + INTERVAL * number / OTHERS, 0
    while not stopping.wait(max(0, due - time.monotonic())):
        try:
            method, body = ("GET", None) if step % 2 else ("PUT", "v" * 200)
            status, text = client(method, f"/ns/t{number}/kv/k{step // 2 % 100}", body)
            if status >= 300:
                errors.append(text)
        except (OSError, http.client.HTTPException) as error:
            errors.append(repr(error))
            client = Client(number)
        samples.append((due, time.monotonic() - due))
        due, step = due + INTERVAL, step + 1


def watch_memory():
    while not stopping.wait(0.1):
        for pid in PIDS:
            with open(f"/proc/{pid}/statm") as statm:
                peaks[pid] = max(peaks[pid], int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE"))


def latencies(start, end):
    found = sorted(latency * 1000 for due, latency in samples if start <= due < end)
    return {"p50": round(found[len(found) // 2], 1), "p99": round(found[len(found) * 99 // 100], 1), "max": round(found[-1])}


def main():
    parley("ns", "create", "big", "--shards", "12")
    for number in range(OTHERS):
        parley("ns", "create", f"t{number}")
    expected = fill()
    time.sleep(20)
    threads = [threading.Thread(target=keep_busy, args=(n,), daemon=True) for n in range(OTHERS)]
    for thread in [*threads, threading.Thread(target=watch_memory, daemon=True)]:
        thread.start()
    time.sleep(3)
    began = time.monotonic()
    time.sleep(BASELINE_SECONDS - 1)
    before = datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds")
    time.sleep(1)
    parley("put", "--ns", "big", "k0", "too late")
    deleted = time.monotonic()
    parley("ns", "delete", "big", "--confirm", "big")
    parley("ns", "restore", "big", "--at", before, *os.environ.get("RESTORE_OPTIONS", "").split())
    restored = time.monotonic()
    stopping.set()
    for thread in threads:
        thread.join()
    print(
        json.dumps(
            {
                "exact": contents() == expected,
                "errors": len(errors),
                "first_error": str(errors[:1]),
                "seconds": round(restored - deleted),
                "before_ms": latencies(began, deleted),
                "during_ms": latencies(deleted, restored),
                "slow_seconds": sorted({int(due - deleted) for due, latency in samples if due >= deleted and latency > SLOW}),
                "peak_mib": max(peaks.values()) >> 20,
                "within_limit": max(peaks.values()) <= LIMIT,
            }
        )
    )


if __name__ == "__main__":
    main()
