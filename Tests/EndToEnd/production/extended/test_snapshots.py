"""A follower that needs the leader's snapshot of `default` while its memory is scarce."""

import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest
from fixture.cluster import ADMIN, SHARDED
from fixture.resources import MIB, measure
from fixture.waiting import wait_until

LARGE_KEY_COUNT = 140
FOLLOWER_LIMIT = "320MiB"
RESTART = "restarting this node"
# A drain waits for requests for 8 s.
MAX_READ_SECONDS = 5

pytestmark = pytest.mark.cluster(hosts=0, shards=4, sync_delay_ms=0)


def fill(client, prefix, count):
    for number in range(count):
        client.put(f"{prefix}/{number}?timeout=30s", bytes(MIB))


def limit_memory(cluster, follower, *options):
    cluster.kill(follower)
    cluster.settings = replace(cluster.settings, memory_limit=FOLLOWER_LIMIT)
    cluster.extra_options += options
    cluster.start_nodes(follower)


def leave_behind(cluster, follower):
    """Pauses the follower until the others have dropped log entries that it lacks."""
    peers = [node for node in cluster.voters if node is not follower]
    follower.process.send_signal(signal.SIGSTOP)
    cluster.wait_until_available(peers[0], "/kv?count")
    clients = [cluster.client(peer, ADMIN) for peer in peers]
    admin = clients[0]
    # More than the follower's socket buffers hold.
    fill(admin, "/kv/large", 20)
    admin.put("/kv/app/missed", b"1")
    missed = admin.get("/raft").json()["last_index"]

    def has_lost_entries():
        fill(admin, "/kv/large", 10)
        admin.post("/compact?keep=1")
        return all(client.get("/raft").json()["first_index"] > missed for client in clients)

    wait_until("the follower needs a snapshot", has_lost_entries, seconds=200)


def restart_count(node):
    return sum(RESTART in line for line in node.log_lines())


def test_node_restarts_to_load_a_snapshot_that_does_not_fit(cluster, checks):
    checks.keep_data()
    follower = cluster.voters[-1]
    audit = cluster.directory / "audit"
    audit.mkdir()
    fill(cluster.client(user=ADMIN), "/kv/large", LARGE_KEY_COUNT)
    cluster.client(follower, ADMIN).get("/kv?count&timeout=30s")
    limit_memory(cluster, follower, f"--audit-log={audit}/log")
    leave_behind(cluster, follower)
    # A running node survives both.
    shutil.rmtree(audit)
    (cluster.certificates / f"{follower.name}.key").write_text("half written")

    with ThreadPoolExecutor() as pool:
        read = pool.submit(cluster.client(follower, ADMIN).is_available, "/kv?count&timeout=30s")
        follower.process.send_signal(signal.SIGCONT)
        wait_until("the follower restarts", lambda: restart_count(follower))
        began = time.monotonic()
        read.result()
        assert time.monotonic() - began < MAX_READ_SECONDS

    cluster.wait_until_available(follower, "/kv/app/missed")
    cluster.wait_until_available(follower, f"/ns/{SHARDED}/kv?count")
    assert "1" in cluster.etcdctl(follower, "get", "app/missed").split()
    assert restart_count(follower) == 1
    assert measure([follower])[follower].memory_bytes < 2 * LARGE_KEY_COUNT * MIB
