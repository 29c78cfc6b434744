"""site_restore.py DIRECTORY PORT NEW [OLD WRITER]: loses the production fixture, and prints how each program restores it."""

import contextlib
import json
import os
import re
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from fixture import programs
from fixture.client import LOOPBACK
from fixture.cluster import ADMIN, SHARDED, Cluster
from fixture.settings import Settings
from fixture.waiting import wait_until

SHARDS = 48
KEYS = 10_000
VALUE_BYTES = 100_000
# Half of those between two full backups.
INCREMENTAL_FILES = 30
DELAY_SECONDS = 0.05
TIMEOUT_SECONDS = 900
TARGET_RATIO = 3
COUNT_PATH = f"/ns/{SHARDED}/kv?prefix=data/&count"
BUCKET = "s3://backups/site"


def start_delay_proxy(target):
    """Returns a port that delays each request to the target port, without decrypting it."""
    listener = socket.create_server((LOOPBACK, 0), backlog=512)

    def pump(source, sink, responded, is_request):
        buffer = memoryview(bytearray(1 << 20))
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError):
            while count := source.recv_into(buffer):
                if not is_request:
                    responded.set()
                elif responded.is_set():
                    time.sleep(DELAY_SECONDS)
                    responded.clear()
                sink.sendall(buffer[:count])
            sink.shutdown(socket.SHUT_WR)

    def accept():
        while True:
            client, _ = listener.accept()
            server = socket.create_connection((LOOPBACK, target))
            responded = threading.Event()
            for arguments in (client, server, responded, True), (server, client, responded, False):
                threading.Thread(target=pump, args=arguments, daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return listener.getsockname()[1]


def write_keys(cluster, names, size):
    def write(index):
        client = cluster.client(cluster.nodes[index % len(cluster.nodes)], ADMIN)
        for name in names[index::SHARDS]:
            client.put(f"/ns/{SHARDED}/kv/{name}?timeout=50s", os.urandom(size))
        client.close()

    with ThreadPoolExecutor(SHARDS) as pool:
        list(pool.map(write, range(SHARDS)))


def wait_for_backups(cluster):
    for node in cluster.nodes:
        client = cluster.client(node, ADMIN)
        wait_until(
            f"{node.name} has no backup lag",
            lambda client=client: b"\nparley_backup_lag_seconds 0\n" in client.get("/metrics").body,
            TIMEOUT_SECONDS,
        )


def fill(cluster):
    cluster.start()
    write_keys(cluster, [f"data/{number}" for number in range(KEYS)], VALUE_BYTES)
    for node in cluster.nodes:
        cluster.kill(node)
    cluster.extra_options += [f"--backup-to={BUCKET}", "--backup-incremental-every=1s"]
    cluster.start_nodes(*cluster.nodes)
    wait_for_backups(cluster)
    for _ in range(INCREMENTAL_FILES):
        write_keys(cluster, [f"recent/{number}" for number in range(3 * SHARDS)], 100)
        time.sleep(1)
    wait_for_backups(cluster)
    cluster.stop()


def peak_mib(node):
    status = dict(re.findall(r"(\w+):\s+(\d+) kB", Path(f"/proc/{node.process.pid}/status").read_text()))
    return (int(status["VmHWM"]) - int(status["RssFile"])) >> 10


def restore_voter(cluster, node):
    """Returns the command's peak memory in MiB."""
    identity = [text for text in cluster.options(node) if text.startswith(("--name", "--data-dir", "--cluster"))]
    environment = programs.environment() | {"PARLEY_MEMORY_LIMIT": Settings.memory_limit}
    with node.log_file.open("ab") as log:
        process = subprocess.Popen([cluster.binary, "restore", BUCKET, *identity], env=environment, stdout=log, stderr=log)
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, node.log_lines()[-1]
    return usage.ru_maxrss >> 10


def start_site(cluster, deadline):
    """Returns whether all shards serve before the deadline."""
    try:
        for nodes in cluster.voters, *([host] for host in cluster.hosts):
            cluster.availability_timeout = deadline - time.monotonic()
            cluster.start_nodes(*nodes)
        client = cluster.client()
        wait_until("all shards serve", lambda: client.is_available(COUNT_PATH), deadline - time.monotonic())
    except TimeoutError:
        return False
    return True


def restore(cluster, name, binary, timeout):
    cluster.binary = binary
    cluster.extra_options = [f"--cluster-name={name}", f"--backup-to={BUCKET}-{name}"]
    start = time.monotonic()
    with ThreadPoolExecutor() as pool:
        peaks = list(pool.map(lambda node: restore_voter(cluster, node), cluster.voters))
    command_seconds = time.monotonic() - start
    serves = start_site(cluster, start + timeout)
    seconds = time.monotonic() - start
    if serves:
        assert cluster.client().get(f"{COUNT_PATH}&timeout=50s").json()["count"] == KEYS
    peaks += [peak_mib(node) for node in cluster.nodes if node.is_running]
    cluster.stop()
    figures = {"command_seconds": command_seconds, "seconds": seconds, "serves": serves, "peak_mib": max(peaks)}
    print(name, figures, file=sys.stderr)
    return figures


def main(directory, port, new, old=None, writer=None):
    endpoint, _, bucket_port = os.environ["AWS_ENDPOINT_URL"].rpartition(":")
    os.environ["AWS_ENDPOINT_URL"] = f"{endpoint}:{start_delay_proxy(int(bucket_port))}"
    cluster = Cluster(Settings(shards=SHARDS, backups=False), writer or new, Path(directory), int(port))
    # Release 0.4.0 must be able to read the backups, and only 0.5.0 still writes at its level.
    cluster.extra_options = ["--max-level=4"] if writer else []
    try:
        fill(cluster)
        figures = {"new": restore(cluster, "new", new, TIMEOUT_SECONDS)}
        if old:
            figures["old"] = restore(cluster, "old", old, figures["new"]["seconds"] * TARGET_RATIO)
        print(json.dumps(figures))
    finally:
        cluster.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
