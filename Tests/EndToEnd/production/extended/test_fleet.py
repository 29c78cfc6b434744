"""What a growing fleet depends on: the routes of writes, and the snapshots of joining hosts."""

import pytest
from fixture.cluster import ADMIN
from fixture.waiting import wait_until

KEPT_SNAPSHOTS = 2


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
