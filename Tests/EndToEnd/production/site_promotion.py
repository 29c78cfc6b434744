"""site_promotion.py DIRECTORY PORT PROGRAM KEYS: kills a busy site with 48 shards, and prints how its standby takes over."""

import contextlib
import itertools
import json
import os
import re
import signal
import sys
import threading
import time
from pathlib import Path

from fixture.cluster import ADMIN, SHARDED, Cluster
from fixture.settings import Settings
from fixture.waiting import wait_until
from site_restore import (
    COUNT_PATH,
    SHARDS,
    TIMEOUT_SECONDS,
    VALUE_BYTES,
    start_delay_proxy,
    wait_for_backups,
    write_keys,
)

WRITE_INTERVAL_SECONDS = 0.01
BUSY_SECONDS = 10


def metric(cluster, node, name):
    with contextlib.suppress(OSError):
        client = cluster.client(node, ADMIN)
        match = re.search(rf"^parley_{name} (\S+)".encode(), client.get("/metrics").body, re.MULTILINE)
        client.close()
        return float(match[1]) if match else None
    return None


def write_steadily(cluster, acknowledged):
    """Records when each write was acknowledged, until the site is killed."""
    client = cluster.client(user=ADMIN)
    with contextlib.suppress(Exception):
        for number in itertools.count():
            client.put(f"/ns/{SHARDED}/kv/live/{number}", b"v")
            acknowledged[f"live/{number}"] = time.monotonic()
            time.sleep(WRITE_INTERVAL_SECONDS)


def measure(first, second, bucket, keys):
    first.start()
    write_keys(first, [f"data/{number}" for number in range(keys)], VALUE_BYTES)
    first.kill(first.voters[0])
    # The other nodes adopt the setting.
    first.extra_options = [f"--backup-to={bucket}", "--backup-incremental-every=1s"]
    first.start_nodes(first.voters[0])
    wait_until("all nodes write backups", lambda: all(metric(first, node, "backup_interval_seconds") for node in first.nodes))
    wait_for_backups(first)
    second.extra_options = [*first.extra_options, "--standby", "--cluster-name=second"]
    second.trust(first)
    start = time.monotonic()
    second.start_nodes(*second.voters, ready_path="/livez")
    wait_until("the standby follows", lambda: all(metric(second, node, "standby_ready") for node in second.nodes), TIMEOUT_SECONDS)
    load_seconds = time.monotonic() - start
    acknowledged = {}
    writer = threading.Thread(target=write_steadily, args=(first, acknowledged))
    writer.start()
    time.sleep(BUSY_SECONDS)
    lag = max(metric(second, node, "standby_lag_seconds") for node in second.nodes)
    assert writer.is_alive()
    killed = time.monotonic()
    # Otherwise the last node could copy its writes while the others exit.
    for node in first.nodes:
        node.process.send_signal(signal.SIGSTOP)
    for node in first.nodes:
        first.kill(node)
    writer.join()
    start = time.monotonic()
    print(second.parley("promote", bucket), file=sys.stderr)
    command_seconds = time.monotonic() - start
    client = second.client()
    wait_until("all shards serve", lambda: client.is_available(COUNT_PATH))
    client.put(f"/ns/{SHARDED}/kv/promoted", b"v")
    seconds = time.monotonic() - start
    assert client.get(COUNT_PATH).json()["count"] == keys
    present = {item["key"] for item in client.get(f"/ns/{SHARDED}/kv?prefix=live/&limit=10000").json()["items"]}
    lost = [killed - moment for key, moment in acknowledged.items() if key not in present]
    return {
        "load_seconds": load_seconds,
        "lag_seconds": lag,
        "command_seconds": command_seconds,
        "seconds": seconds,
        "writes": len(acknowledged),
        "lost_seconds": max(lost, default=0),
    }


def main(directory, port, program, keys):
    endpoint, _, bucket_port = os.environ["AWS_ENDPOINT_URL"].rpartition(":")
    os.environ["AWS_ENDPOINT_URL"] = f"{endpoint}:{start_delay_proxy(int(bucket_port))}"
    settings = Settings(hosts=0, shards=SHARDS, backups=False, sync_delay_ms=0, memory_limit="4GiB", election_timeout=None)
    sites = []
    for index, name in enumerate(("first", "second")):
        home = Path(directory) / f"{name}-{keys}"
        home.mkdir()
        sites.append(Cluster(settings, program, home, int(port) + index * 20))
    try:
        print(json.dumps(measure(*sites, f"s3://backups/site-{keys}", int(keys))))
    finally:
        for site in sites:
            site.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
