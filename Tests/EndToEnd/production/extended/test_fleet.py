"""What a growing fleet depends on: the routes of writes, the snapshots of joining hosts, and visible shards."""

import pytest
from fixture.cluster import ADMIN, SHARDED
from fixture.waiting import wait_until

KEPT_SNAPSHOTS = 2
WRITES = 100
LARGE_VALUE = bytes(256 << 10)


# With fewer shards, the new replica may start an event loop, whose descriptors stay open.
@pytest.mark.cluster(hosts=1, shards=12)
def test_relayed_writes_follow_the_leader(cluster):
    cluster.create_namespace("led", nodes=[node.name for node in cluster.voters])
    relay = cluster.client(cluster.hosts[0], ADMIN)
    cluster.declare_fault()
    for node in cluster.voters:
        cluster.parley("transfer", node.name, "--ns=led", f"--endpoints={cluster.url(node)}")
        relay.put("/ns/led/kv/key", b"1")
        assert relay.post("/ns/led/leases?ttl=5s").headers["Parley-Node"] == node.name
    cluster.delete_namespace("led")


@pytest.mark.cluster(voters=1, hosts=0, shards=4)
def test_download_in_ranges_outlasts_newer_snapshots(cluster):
    admin = cluster.client(user=ADMIN)
    snapshot = admin.post("/snapshots").json()["id"]
    path = f"/snapshots/{snapshot}"
    whole = admin.get(path).body
    start = admin.stream("GET", path, headers={"Range": "bytes=0-99"}).read()
    for _ in range(KEPT_SNAPSHOTS + 1):
        admin.put("/kv/app/key", b"1")
        admin.post("/snapshots")
    wait_until("the snapshot is replaced", lambda: snapshot.encode() not in admin.get("/snapshots").body)
    assert start + admin.stream("GET", path, headers={"Range": "bytes=100-"}).read() == whole


@pytest.mark.cluster(voters=1, hosts=0, shards=4)
def test_sync_metric_covers_shards(cluster):
    admin = cluster.client(user=ADMIN)

    def syncs():
        return int(admin.get("/metrics").body.partition(b"\nparley_wal_fsync_seconds_count ")[2].split()[0])

    before = syncs()
    for _ in range(WRITES):
        admin.put(f"/ns/{SHARDED}/kv/key", b"")
    wait_until("the syncs are counted", lambda: syncs() - before >= WRITES)


@pytest.mark.cluster(voters=1, hosts=0, shards=4)
def test_doctor_names_the_shard_of_large_values_but_not_their_key(cluster, checks):
    checks.keep_data()
    admin = cluster.client(user=ADMIN)

    def findings():
        admin.put(f"/ns/{SHARDED}/kv/secret", LARGE_VALUE)
        return [finding for finding in admin.get("/doctor").json()["findings"] if finding["code"] == "big_values"]

    wait_until("the doctor reports the values", findings)
    text = str(findings())
    assert f"'{SHARDED}." in text
    assert "secret" not in text
