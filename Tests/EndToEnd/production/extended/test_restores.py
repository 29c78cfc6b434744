"""What a restore must learn from the backups alone."""

import base64
import contextlib
import datetime
import itertools
import json
import time
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN
from fixture.waiting import wait_until

pytestmark = pytest.mark.cluster(hosts=0, shards=4, namespaces=3)
ACQUIRE = "/ns/lost/locks/job/acquire?ttl=200s"
# Incremental files follow every second.
BACKUP_SECONDS = 3
# A restore lists 256 long locks, and as many keys.
MANY_LOCKS = 300
# More than the sockets can buffer.
DOWNLOAD_MIB = 24
REPORT_SECONDS = 5
KEYS = 20


def run(cluster, *arguments):
    return cluster.parley(*arguments, f"--endpoints={cluster.url(cluster.voters[0])}")


def create_and_back_up(cluster, **fields):
    """Returns a time to which the namespace can be restored."""
    cluster.declare_fault()
    cluster.create_namespace("lost", **fields)
    time.sleep(BACKUP_SECONDS)
    now = datetime.datetime.now(datetime.UTC).strftime("%FT%TZ")
    time.sleep(BACKUP_SECONDS)
    return now


@pytest.mark.parametrize("event", ["move", "restore"])
def test_later_lock_is_not_granted_again(cluster, event):
    admin = cluster.client(user=ADMIN)
    before = create_and_back_up(cluster, nodes=["n1"])
    if event == "move":
        run(cluster, "ns", "set", "lost", "--nodes=n2")
        wait_until("it has moved", lambda: admin.get("/ns/lost").json()["nodes"] == ["n2"])
    else:
        run(cluster, "ns", "restore", "lost", "--confirm=lost")
    time.sleep(BACKUP_SECONDS)
    admin.post(ACQUIRE)
    time.sleep(BACKUP_SECONDS)
    # Under another name, no running replica reports the lock.
    run(cluster, "ns", "restore", "lost", f"--at={before}", "--as=copy")
    with pytest.raises(StatusError, match="lock_held"):
        admin.post(ACQUIRE.replace("lost", "copy"))
    for name in ("lost", "copy"):
        cluster.delete_namespace(name)


def restore_from_file(cluster, file, is_deleted):
    if is_deleted:
        cluster.delete_namespace("lost")
    run(cluster, "ns", "restore", "lost", f"--from={file}", "--confirm=lost")


# A restore gives each shard a group. A node's first 48 groups start the threads of its pools, whose memory stays.
@pytest.mark.cluster(hosts=0, shards=48, namespaces=47, sync_delay_ms=0)
@pytest.mark.parametrize("is_deleted", [False, True])
@pytest.mark.parametrize("shards", [1, 48])
def test_many_long_locks_are_not_granted_again(cluster, tmp_path, shards, is_deleted):
    admin = cluster.client(user=ADMIN)
    cluster.declare_fault()
    cluster.create_namespace("lost", shards=shards)
    run(cluster, "backup", tmp_path / "file")
    requests = [("POST", f"/ns/lost/locks/job{number}/acquire?ttl=1h") for number in range(MANY_LOCKS)]
    requests += [("PUT", f"/ns/lost/kv/job{number}?if_absent&ttl=1h") for number in range(MANY_LOCKS)]
    for request in requests:
        admin.request(*request)
    restore_from_file(cluster, tmp_path / "file", is_deleted)
    for request in requests:
        with pytest.raises(StatusError, match="once the earlier holders have stopped"):
            admin.request(*request)
    admin.post("/ns/lost/locks/other/acquire")
    admin.put("/ns/lost/kv/other?if_absent&ttl=1h", b"")
    cluster.delete_namespace("lost")


def test_lock_taken_during_the_restore_is_not_granted_again(cluster, tmp_path):
    admin = cluster.client(user=ADMIN)
    cluster.declare_fault()
    cluster.create_namespace("lost")
    run(cluster, "backup", tmp_path / "file")
    held = []
    with ThreadPoolExecutor() as executor:
        restore = executor.submit(restore_from_file, cluster, tmp_path / "file", is_deleted=False)
        for number in itertools.takewhile(lambda _: not restore.done(), itertools.count()):
            path = f"/ns/lost/locks/job{number}/acquire?ttl=1h"
            with contextlib.suppress(StatusError):
                admin.post(path)
                held.append(path)
        restore.result()
    assert held
    for path in held:
        with pytest.raises(StatusError, match="lock_held"):
            admin.post(path)
    cluster.delete_namespace("lost")


def test_lock_of_a_node_that_missed_the_deletion_is_not_granted_again(cluster, tmp_path):
    admin = cluster.client(user=ADMIN)
    node = cluster.voters[-1]
    acquire = ACQUIRE.replace("200s", "1h")
    cluster.declare_fault()
    cluster.create_namespace("lost", nodes=[node.name])
    run(cluster, "backup", tmp_path / "file")
    admin.post(acquire)
    cluster.kill(node)
    with pytest.raises(ChildProcessError, match="is pending"):
        run(cluster, "ns", "delete", "lost", "--confirm=lost", "--timeout=20s")
    cluster.start_nodes(node)
    restore_from_file(cluster, tmp_path / "file", is_deleted=False)
    with pytest.raises(StatusError, match="lock_held"):
        admin.post(acquire)
    cluster.delete_namespace("lost")


@pytest.mark.cluster(hosts=3, shards=12, namespaces=10)
@pytest.mark.parametrize("is_late", [False, True])
def test_lagging_replica_does_not_hide_a_lock(cluster, tmp_path, is_late):
    admin = cluster.client(user=ADMIN)
    lagging, *current = cluster.hosts
    acquire = ACQUIRE.replace("200s", "1h")
    cluster.declare_fault()
    cluster.create_namespace("lost", nodes=[node.name for node in cluster.hosts])
    run(cluster, "backup", "--ns=lost", tmp_path / "file")
    cluster.kill(lagging)
    cluster.wait_until_available(cluster.voters[0], "/ns/lost/kv?count")
    admin.post(acquire)
    for node in current:
        cluster.kill(node)
    cluster.start_nodes(lagging)
    with ThreadPoolExecutor() as executor:
        restore = executor.submit(restore_from_file, cluster, tmp_path / "file", is_deleted=False)
        wait([restore], timeout=None if is_late else REPORT_SECONDS)
        cluster.start_nodes(*current)
        restore.result()
    time.sleep(REPORT_SECONDS)
    assert ("too few replicas" in str(admin.get("/ns/lost/restore").json()["warnings"])) == is_late
    with pytest.raises(StatusError, match="lock_held"):
        admin.post(acquire)
    admin.post("/ns/lost/locks/other/acquire")
    cluster.delete_namespace("lost")


def test_download_does_not_block_a_restore(cluster, tmp_path):
    admin = cluster.client(user=ADMIN)
    cluster.declare_fault()
    cluster.create_namespace("lost", nodes=["n1"])
    run(cluster, "backup", tmp_path / "file")
    for number in range(DOWNLOAD_MIB):
        admin.put(f"/ns/lost/kv/{number}", bytes(1 << 20))
    admin.post(ACQUIRE)
    download = cluster.client(user=ADMIN).stream("GET", "/ns/lost/snapshots/latest")
    restore_from_file(cluster, tmp_path / "file", is_deleted=False)
    with pytest.raises(StatusError, match="lock_held"):
        admin.post(ACQUIRE)
    download.close()
    cluster.delete_namespace("lost")


@pytest.mark.cluster(hosts=0, shards=4, namespaces=3, port_namespace="lost")
def test_deleted_locks_of_ports_survive_a_restart(cluster, tmp_path):
    def lock_with_etcd():
        etcd = cluster.client(user=ADMIN, api="etcd")
        lease = etcd.post("/v3/lease/grant", {"TTL": 600}).json()["ID"]
        key = base64.b64encode(b"etcd").decode()
        absent = {"key": key, "target": "CREATE", "result": "EQUAL", "create_revision": 0}
        put = {"request_put": {"key": key, "lease": lease}}
        return etcd.post("/v3/kv/txn", {"compare": [absent], "success": [put]}).json()["succeeded"]

    def lock_with_consul():
        consul = cluster.client(user=ADMIN, api="consul")
        session = consul.put("/v1/session/create", {"TTL": "600s"}).json()["ID"]
        return consul.put(f"/v1/kv/consul?acquire={session}", b"").json()

    cluster.declare_fault()
    cluster.create_namespace("lost")
    run(cluster, "backup", "--ns=lost", tmp_path / "file")
    assert lock_with_etcd()
    assert lock_with_consul()
    cluster.delete_namespace("lost")
    time.sleep(BACKUP_SECONDS)
    for node in cluster.nodes:
        cluster.kill(node)
    cluster.start_nodes(*cluster.nodes)
    restore_from_file(cluster, tmp_path / "file", is_deleted=False)
    cluster.wait_until_available(cluster.voters[0], "/ns/lost/kv?count")
    assert not lock_with_consul()
    with pytest.raises(StatusError, match="restore"):
        lock_with_etcd()
    cluster.delete_namespace("lost")


def test_lock_delays_only_its_shard(cluster):
    admin = cluster.client(user=ADMIN)
    before = create_and_back_up(cluster, shards=3)
    admin.post(ACQUIRE)
    run(cluster, "ns", "restore", "lost", f"--at={before}", "--confirm=lost")
    with pytest.raises(StatusError, match="lock_held"):
        admin.post(ACQUIRE)
    granted = 0
    for number in range(12):
        with contextlib.suppress(StatusError):
            admin.post(f"/ns/lost/locks/other{number}/acquire")
            granted += 1
    assert 0 < granted < 12
    cluster.delete_namespace("lost")


@pytest.mark.parametrize("layout", [{"shards": 3}, {"shards": 2, "depth": 1}])
def test_shard_is_not_reverted_from_another_layout(cluster, layout):
    before = create_and_back_up(cluster, **layout)
    cluster.delete_namespace("lost")
    cluster.create_namespace("lost", shards=2)
    with pytest.raises(ChildProcessError, match="divides its keys differently"):
        run(cluster, "revert", "--ns=lost.1", "--all", f"--from={cluster.backup_directory}", f"--to={before}", "--yes")
    cluster.delete_namespace("lost")


@pytest.mark.parametrize("shards", [1, 3])
def test_warning_leads_to_the_deleted_namespace_of_a_reused_name(cluster, shards):
    admin = cluster.client(user=ADMIN)
    create_and_back_up(cluster, shards=shards)
    for number in range(KEYS):
        admin.put(f"/ns/lost/kv/{number}", b"1")
    cluster.delete_namespace("lost")
    cluster.create_namespace("lost", shards=shards)
    # An operator may read the warning only after restoring the wrong namespace.
    run(cluster, "ns", "restore", "lost", "--confirm=lost")
    (warning,) = json.loads(run(cluster, "ns", "restore", "lost", "--dry-run", "--json"))["warnings"]
    run(cluster, "ns", "restore", "lost", "--confirm=lost", *warning.partition(" use ")[2].split())
    assert admin.get("/ns/lost/kv?count").json()["count"] == KEYS
    cluster.delete_namespace("lost")
