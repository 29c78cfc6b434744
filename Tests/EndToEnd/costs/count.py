"""Counts what the nodes of PARLEY_BIN execute for each request, with valgrind.

The counts must not depend on timing. One request is outstanding at a time, so no batches form. Timers and background
jobs only add to the counts, so the lowest round is reported, and a workload that is over its limit gets more rounds.
"""

import argparse
import contextlib
import itertools
import json
import os
import signal
import subprocess
import tempfile
import time
from pathlib import Path

import profiles
import workloads

MIN_ROUNDS = 4
MAX_ROUNDS = 30
REQUESTS = 30
COPY_REQUESTS = 1000
START_SECONDS = 120
LIMITED = ["instructions", "allocations"]
ROLES = ["leader", "follower"]
# Zeroing the spare log segment is paced by time, and is not counted.
CALLGRIND = ["--tool=callgrind", "--instr-atstart=no", "--toggle-collect=*prepareSlice*", "--collect-atstart=yes"]
CALLGRIND += [f"--separate-callers8={name}" for name in profiles.ALLOCATORS + profiles.RETAINS]
CALLGRIND += ["--callgrind-out-file=profile"]
DHAT = ["--tool=dhat", "--mode=copy", "--dhat-out-file=profile"]


class Node:
    def __init__(self, index, size, directory, tool):
        first_port = int(os.environ.get("PORT", "17071"))
        self.name = f"n{index}"
        self.port = first_port + index
        self.etcd_port = self.port + size
        self.directory = Path(tempfile.mkdtemp(prefix=self.name, dir=directory))
        members = [f"n{other}=http://{workloads.LOOPBACK}:{first_port + other}" for other in range(size)]
        command = ["valgrind", "--quiet", *tool, f"--vgdb-prefix={self.directory}/vgdb"]
        command += [os.path.abspath(os.environ["PARLEY_BIN"]), "serve", f"--name={self.name}", "--data-dir=data"]
        command += [f"--listen={workloads.LOOPBACK}:{self.port}", f"--listen-etcd={workloads.LOOPBACK}:{self.etcd_port}"]
        command += [f"--cluster={','.join(members)}", "--threads=1", "--heartbeat-interval=1s", "--election-timeout=10s"]
        environment = os.environ | {"SWIFT_DETERMINISTIC_HASHING": "1"}
        with Path(directory, f"{self.name}.log").open("a") as log:
            self.process = subprocess.Popen(command, cwd=self.directory, env=environment, stdout=log, stderr=log)

    def wait_for_leader(self):
        deadline = time.monotonic() + START_SECONDS
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError), contextlib.closing(workloads.connect(self)) as connection:
                workloads.call(connection, "GET", "/readyz")
                return json.loads(workloads.call(connection, "GET", "/leader"))["name"]
            time.sleep(0.2)
        raise TimeoutError(f"{self.name} has not become ready")


@contextlib.contextmanager
def cluster(size, directory, tool):
    """Yields the nodes, the leader first."""
    nodes = [Node(index, size, directory, tool) for index in range(size)]
    try:
        ordered = sorted(nodes, key=lambda node: node.wait_for_leader() != node.name)
        workloads.load_keys(ordered[0])
        yield ordered
    finally:
        # valgrind writes its profile after this signal, which a node does not handle.
        for node in nodes:
            node.process.send_signal(signal.SIGALRM)
        for node in nodes:
            node.process.wait(workloads.TIMEOUT_SECONDS)


def monitor(nodes, *command):
    """The nodes poll for the command, so ptrace is not needed."""
    senders = [
        subprocess.Popen(
            ["vgdb", f"--vgdb-prefix={node.directory}/vgdb", f"--pid={node.process.pid}", "--max-invoke-ms=0", *command],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        for node in nodes
    ]
    assert not any(sender.wait(workloads.TIMEOUT_SECONDS) for sender in senders), command


def per_request(counts, kind):
    return round(sum(node[kind].total() for node in counts) / REQUESTS)


def measure(nodes, name, limits):
    """Returns each node's counts for all rounds."""
    requests = workloads.WORKLOADS[name](nodes)
    rounds = []
    while len(rounds) < MAX_ROUNDS:
        list(itertools.islice(requests, REQUESTS))
        monitor(nodes, "dump")
        paths = [next(node.directory.glob("profile.*")).replace(node.directory / name) for node in nodes]
        rounds.append([profiles.read_callgrind(path) for path in paths])
        is_within_limits = all(min(per_request(counts, kind) for counts in rounds) <= limits[kind] for kind in limits)
        if len(rounds) >= MIN_ROUNDS and is_within_limits:
            break
    return rounds


def count_calls(options):
    rows = [line.split() for line in Path(__file__).with_name("limits.txt").read_text().splitlines() if line[0] != "#"]
    table = {(row[0], int(row[1])): dict(zip(LIMITED, map(int, row[2:]), strict=True)) for row in rows}
    with cluster(options.nodes, options.directory, CALLGRIND) as nodes:
        monitor(nodes, "instrumentation", "on")
        for name in options.workloads or [name for name, size in table if size == options.nodes]:
            limits = {} if options.sites else table[name, options.nodes]
            rounds = measure(nodes, name, limits)
            for kind, limit in limits.items():
                print(name, kind, min(per_request(counts, kind) for counts in rounds), limit, flush=True)
            lowest = min(rounds, key=lambda counts: per_request(counts, "instructions"))
            for role, counts in zip(ROLES, lowest if options.sites else [], strict=False):
                for kind, counter in counts.items():
                    profiles.print_sites(f"{name}, {role}, {kind}", counter, REQUESTS, options.sites)


def count_copies(options):
    """DHAT reports only at the exit, so the counts of a run without requests are subtracted."""

    def run(name, count):
        with cluster(options.nodes, options.directory, DHAT) as nodes:
            list(itertools.islice(workloads.WORKLOADS[name](nodes), count))
        return [profiles.read_dhat(node.directory / "profile") for node in nodes]

    idle = run("get", 0)
    for name in options.workloads or workloads.WORKLOADS:
        for role, copied, baseline in zip(ROLES, run(name, COPY_REQUESTS), idle, strict=False):
            profiles.print_sites(f"{name}, {role}, copied bytes", copied - baseline, COPY_REQUESTS, options.sites)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=os.path.abspath, help="receives the nodes' data, logs and profiles")
    parser.add_argument("workloads", nargs="*", help=", ".join(workloads.WORKLOADS))
    parser.add_argument("--nodes", type=int, choices=[1, 2], default=1, help="with 2, each request waits for the follower")
    parser.add_argument("--sites", type=int, default=0, help="list this many call sites instead of the limits")
    parser.add_argument("--copies", action="store_true", help="count the bytes that memcpy and memmove copy")
    arguments = parser.parse_args()
    os.makedirs(arguments.directory, exist_ok=True)
    (count_copies if arguments.copies else count_calls)(arguments)
