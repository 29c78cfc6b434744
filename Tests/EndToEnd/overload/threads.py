"""Compares 4 threads with 1, each thread limited to the same share of a core. That models a machine with more cores.

usage: threads.py [ROUNDS [WORKLOAD...]]
"""

import json
import os
import statistics
import sys
from pathlib import Path

from cluster import Cluster

PERCENT = 15
# With several groups, the threads of all three nodes are busy. They must leave CPU time for each other and the client.
GROUPS_PERCENT = 6
# A request waits for the quota of several threads in turn, so it takes this many to keep them all busy.
CONNECTIONS = 500
WATCHERS = 3000
SECONDS = 3
WORKLOADS = {"get": ("get", False, 0), "watch": ("watch", False, 0), "put-tls": ("put", True, 0), "put-8-groups": ("put", False, 8)}


def load(cluster, operation, endpoints, seconds):
    """Returns the operations per second, and the servers' CPU microseconds for each."""
    if operation == "watch":
        directory = f"{cluster.directory}/report"
        options = ["--rounds", "1", "--keys", "100", "--watchers", str(WATCHERS), "--output", directory]
        cluster.parley("bench", "report", "watch", "--endpoints", endpoints, "--duration", f"{seconds}s", *options).check_returncode()
        row = json.loads(Path(directory, "report.json").read_text())["results"][0]
        return row["per_second"]["median"], row["server_cpu_us"]["median"]
    options = ["--connections", str(CONNECTIONS), "--keys", "1000", "--warm-up", "1s", "--pids", ",".join(str(node.pid) for node in cluster.nodes)]
    options += ["--routing", "off"] + ["--no-load"] * cluster.is_capped
    result = json.loads(cluster.parley("bench", operation, "--endpoints", endpoints, "--duration", f"{seconds}s", "--json", *options).stdout)
    return result["requests_per_second"], result["server_cpu_us_per_request"]


def measure(workload, threads):
    operation, has_tls, groups = WORKLOADS[workload]
    os.environ["PARLEY_THREADS"] = str(threads)
    with Cluster(memory_mib=2048, has_tls=has_tls) as cluster:
        cluster.start()
        leader = int(cluster.client.require("GET", "/leader")["name"][1:])
        endpoints = cluster.url(cluster.native[leader])
        if groups:
            # The shards of one namespace would share a group, and so a thread.
            names = [f"bench{number}" for number in range(groups)]
            for name in names:
                cluster.parley("ns", "create", name).check_returncode()
            endpoints = ",".join(f"{cluster.url(port)}/ns/{name}" for name in names for port in cluster.native)
        # This starts the threads that a node creates on demand.
        load(cluster, operation, endpoints, 0.5)
        cluster.cap_threads(GROUPS_PERCENT if groups else PERCENT)
        return load(cluster, operation, endpoints, SECONDS)


def main():
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else 3
    for workload in sys.argv[2:] or WORKLOADS:
        samples = {1: [], 4: []}
        for _ in range(rounds):
            for threads, results in samples.items():
                results.append(measure(workload, threads))
        one, four = ([statistics.median(values) for values in zip(*results, strict=True)] for results in samples.values())
        row = {"workload": workload, "per_second": [round(one[0]), round(four[0])], "ratio": round(four[0] / one[0], 2)}
        row |= {"cpu_us": [round(one[1], 2), round(four[1], 2)]}
        print(json.dumps(row), flush=True)


main()
