"""Runs the load generator against limited nodes, and prints a row for each measurement."""

import contextlib
import re
import subprocess
import sys
import time
from pathlib import Path

from fixture import programs
from fixture.cluster import ADMIN

# With fewer, more nodes would only get smaller batches.
CLIENTS_PER_THREE_NODES = 256
SECONDS = 2.5
# A node needs about 2 s to adapt its batches to many groups.
WARM_UP_SECONDS = 1.8
SHORT_WARM_UP_SECONDS = 0.6
HEADING = """CPU time (us), syncs and wake-ups are per request, summed over the nodes. Latencies are in ms.
nodes shards groups op  route   cap   per s   CPU  busy busiest syncs wakeups relayed  p50  p99 errors"""
ROW = (
    "{nodes:5} {shards:6} {groups:6} {method:3} {route:7} {percent:3} {rate:7.0f} {cpu:5.0f} {busy:5.0%} {busiest:7.0%}"
    " {syncs:5.2f} {wakeups:7.2f} {relayed:7.0%} {p50:4.0f} {p99:4.0f} {errors:6.0f}"
)


def scheduled(node):
    """Returns the CPU seconds and the wake-ups of each of a node's threads."""
    threads = {}
    for file in Path(f"/proc/{node.process.pid}/task").glob("*/schedstat"):
        with contextlib.suppress(OSError):
            nanoseconds, _, wakeups = map(int, file.read_text().split())
            threads[file] = (nanoseconds / 1e9, wakeups)
    return threads


def growth(before, after, column):
    return sum(values[column] - before.get(thread, (0, 0))[column] for thread, values in after.items())


def count_syncs(rigs):
    total = 0
    for rig in rigs:
        for node in rig.cluster.nodes:
            with contextlib.closing(rig.cluster.client(node, ADMIN)) as client:
                metrics = client.get("/metrics").body.decode()
            total += sum(map(float, re.findall(r"^parley_wal_fsync_seconds_count\S* (\S+)$", metrics, re.MULTILINE)))
    return total


def tick(load):
    """Returns the generator's counts since the previous call."""
    print(file=load.stdin, flush=True)
    if not (line := load.stdout.readline()):
        raise ChildProcessError("the load generator has exited")
    return [float(each) for each in line.split()]


class Meter:
    def __init__(self, directory, limits):
        self._program, self._targets = Path(directory, "load"), Path(directory, "targets")
        self._limits = limits
        programs.run("cc", "-O2", "-o", self._program, Path(__file__).with_name("load.c"), "-lssl", "-lcrypto")
        print(HEADING, file=sys.stderr)

    def rate(self, rigs, method, route, percent):
        """Returns the requests per second of these clusters together, scaled to a tenth of a core for each node."""
        for rig in rigs:
            rig.settle()
        nodes = [node for rig in rigs for node in rig.cluster.nodes]
        row = {"nodes": len(nodes), "shards": rigs[0].shards, "groups": sum(rig.group_count() for rig in rigs)}
        self._targets.write_text("".join(f"{port} {path}\n" for rig in rigs for port, path in rig.targets(route)))
        warm_up = WARM_UP_SECONDS if method == "PUT" and row["shards"] > 1 else SHORT_WARM_UP_SECONDS
        syncs = count_syncs(rigs)
        with self._load(method, nodes, rigs[0].token, percent) as (load, requests):
            time.sleep(warm_up)
            requests += tick(load)[0]
            row |= self._measure(load, nodes, percent)
        # This includes the warm-up, because reading the metrics would cost the nodes a part of their quota.
        row["syncs"] = (count_syncs(rigs) - syncs) / (requests + row["requests"])
        print(ROW.format(method=method.lower(), route=route, percent=percent, **row), file=sys.stderr)
        return row["rate"] * 10 / percent

    @contextlib.contextmanager
    def _load(self, method, nodes, token, percent):
        command = [self._program, method, str(CLIENTS_PER_THREE_NODES * len(nodes) // 3), self._targets]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        with subprocess.Popen(command, env={"TOKEN": token} if token else {}, **pipes) as load:
            try:
                self._limits.set(load, None)
                # The limits follow the handshakes, which would otherwise take minutes.
                requests = tick(load)[0]
                for node in nodes:
                    self._limits.set(node.process, percent)
                yield load, requests
            finally:
                load.kill()
                for node in nodes:
                    self._limits.set(node.process, None)

    def _measure(self, load, nodes, percent):
        start = time.monotonic()
        before = [scheduled(node) for node in nodes]
        time.sleep(max(0, start + SECONDS - time.monotonic()))
        successes, errors, relayed, p50, p99 = tick(load)
        elapsed = time.monotonic() - start
        usage = list(zip(before, map(scheduled, nodes), strict=True))
        seconds = [growth(*each, 0) for each in usage]
        requests, quota = max(successes, 1), elapsed * percent / 100
        return {
            "requests": requests,
            "rate": successes / elapsed,
            "cpu": sum(seconds) * 1e6 / requests,
            "busy": sum(seconds) / len(nodes) / quota,
            "busiest": max(seconds) / quota,
            "wakeups": sum(growth(*each, 1) for each in usage) / requests,
            "relayed": relayed / requests,
            "p50": p50,
            "p99": p99,
            "errors": errors,
        }
