"""One user lists 48 shards on many connections, with TLS. Prints what that user and a quiet one see."""

import json
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from cluster import Client, Cluster

SECONDS = 10
PASSWORD = "a long password"


def repeat(client, pause, *request):
    results = []
    end = time.monotonic() + SECONDS
    while (start := time.monotonic()) < end:
        results.append((client.call(*request)[0], time.monotonic() - start))
        time.sleep(pause)
    return results


def summary(futures):
    statuses, latencies = zip(*(result for future in futures for result in future.result()), strict=True)
    return {"statuses": Counter(statuses), "max_ms": round(max(latencies) * 1000)}


with Cluster(memory_mib=1024, has_tls=True) as cluster, ThreadPoolExecutor(1000) as pool:
    cluster.start()
    cluster.client.require("PUT", "/ns/big", {"shards": 48})
    cluster.fill("k", 5_000, namespace="big")
    cluster.add_users(2, PASSWORD)
    loud, quiet = (
        cluster.client.require("POST", "/auth/login", {"user": user, "password": PASSWORD})["token"] for user in ("u0", "u1")
    )
    cluster.client.require("GET", "/ns/big/kv?count", None, quiet)

    def client(source):
        return Client(cluster.native[0], cluster.tls, source, timeout=8)

    for connections in map(int, sys.argv[1:]):
        # Handshakes beside the first lists would spread the burst over seconds, and use up the clients' timeout.
        clients = [client("127.0.0.1") for _ in range(connections)]
        for each in clients:
            each.connection.connect()
        loads = {
            "loud": [pool.submit(repeat, each, 0, "GET", "/ns/big/kv?limit=1000", None, loud) for each in clients],
            "puts": [pool.submit(repeat, client("127.0.0.2"), 0.05, "PUT", "/ns/big/kv/quiet", b"1", quiet)],
            "lists": [pool.submit(repeat, client("127.0.0.2"), 0.5, "GET", "/ns/big/kv?limit=10", None, quiet)],
        }
        print(json.dumps({"connections": connections} | {name: summary(each) for name, each in loads.items()}))
