"""What a growing fleet depends on: the routes of writes, the snapshots of joining hosts, and visible shards."""

import json
import signal
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest
from fixture.cluster import ADMIN, SHARDED
from fixture.waiting import wait_until

KEPT_SNAPSHOTS = 2
WRITES = 100
READERS = 16
LISTED_KEYS = 10_000
LARGE_VALUE = bytes(256 << 10)


# With fewer groups, the new replica may start an event loop, whose descriptors stay open.
@pytest.mark.cluster(hosts=1, shards=12, namespaces=11)
def test_relayed_writes_follow_the_leader(cluster):
    cluster.create_namespace("led", nodes=[node.name for node in cluster.voters])
    relay = cluster.client(cluster.hosts[0], ADMIN)
    cluster.declare_fault()
    for node in cluster.voters:
        cluster.parley("transfer", node.name, "--ns=led", f"--endpoints={cluster.url(node)}")
        relay.put("/ns/led/kv/key", b"1")
        assert relay.post("/ns/led/leases?ttl=5s").headers["Parley-Node"] == node.name
    cluster.delete_namespace("led")


@pytest.mark.cluster(voters=1, hosts=0, shards=4, namespaces=3)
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


@pytest.mark.cluster(voters=1, hosts=0, shards=4, namespaces=3)
def test_sync_metric_covers_shards(cluster):
    admin = cluster.client(user=ADMIN)

    def syncs():
        return int(admin.get("/metrics").body.partition(b"\nparley_wal_fsync_seconds_count ")[2].split()[0])

    before = syncs()
    for _ in range(WRITES):
        admin.put(f"/ns/{SHARDED}/kv/key", b"")
    wait_until("the syncs are counted", lambda: syncs() - before >= WRITES)


@pytest.mark.cluster(voters=1, hosts=0, shards=4, namespaces=3)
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


@pytest.mark.cluster(voters=1, hosts=0, shards=4, namespaces=3)
def test_overload_metrics_of_a_namespace_cover_all_threads(cluster, checks):
    checks.keep_data()
    cluster.declare_fault()
    cluster.create_namespace("idle", replicas=1)
    admin = cluster.client(user=ADMIN)
    admin.post("/kv", b"".join(b'{"key":"listed/%d","value":"v"}\n' % number for number in range(LISTED_KEYS)))
    readers = [cluster.client(user=ADMIN) for _ in range(READERS)]

    def shared_reads(path):
        return int(admin.get(path).body.partition(b"\nparley_shared_reads_total")[2].splitlines()[0].split()[-1])

    def read_together():
        with ThreadPoolExecutor(READERS) as pool:
            list(pool.map(lambda reader: reader.get(f"/kv?prefix=listed/&limit={LISTED_KEYS}"), readers))
        return shared_reads("/metrics")

    wait_until("reads of the root replica are shared", read_together)
    wait_until("the namespace counts them", lambda: shared_reads("/ns/idle/metrics") == shared_reads("/metrics"))
    cluster.delete_namespace("idle")


def run(cluster, *arguments):
    return cluster.parley(*arguments, f"--endpoints={cluster.url(cluster.voters[0])}")


def shards(cluster):
    return json.loads(run(cluster, "ns", "show", SHARDED))["groups"]


def all_shards(cluster):
    """Also has the namespaces without shards."""
    admin = cluster.client(user=ADMIN)
    items = admin.get("/ns?health").json()["items"]
    admin.close()
    return [shard for item in items for shard in item.get("groups", [item])]


@pytest.mark.cluster(hosts=1, zones=4, shards=8, namespaces=7)
def test_leaders_follow_their_zone_and_spread_without_one(cluster, checks):
    def leaders():
        return {shard.get("leader") for shard in all_shards(cluster)}

    def set_leader_zone(zone):
        for name in (SHARDED, *cluster.namespaces):
            run(cluster, "ns", "set", name, "--leader-zone", zone)

    checks.allow_moves()
    cluster.declare_fault()
    with pytest.raises(ChildProcessError, match="they are in zone1, zone2, zone3"):
        run(cluster, "ns", "set", "default", "--leader-zone=zone4")
    set_leader_zone("zone4")
    wait_until("the zone leads all shards", lambda: leaders() == {"n4"})
    for number in (2, 3):
        run(cluster, "ns", "set", "default", f"--leader-zone=zone{number}")
        cluster.wait_until_available(cluster.voters[number - 1], "/leader?here")
    set_leader_zone("")
    wait_until("all nodes lead", lambda: leaders() == cluster.member_names())


@pytest.mark.cluster(hosts=1, shards=4, namespaces=3)
@pytest.mark.parametrize("is_paused", [False, True])
def test_dead_host_is_removed_and_joins_again(cluster, checks, is_paused):
    host = cluster.hosts[0]
    checks.allow_moves()
    cluster.declare_fault()
    run(cluster, "placement", "set", "--repair-after=2s", "--remove-after=3s")
    if is_paused:
        host.process.send_signal(signal.SIGSTOP)
    else:
        cluster.kill(host)
    wait_until("it is removed", lambda: host.name not in cluster.member_names())
    if is_paused:
        host.process.send_signal(signal.SIGCONT)
    else:
        options = [option for option in cluster.options(host) if not option.startswith(("--join", "--as"))]
        with mock.patch.object(cluster, "options", return_value=options):
            cluster.start_nodes(host)
    wait_until("it has replicas", lambda: any(host.name in s["nodes"] and not s["joining"] for s in all_shards(cluster)))
    cluster.wait_until_available(host, "/readyz")


@pytest.mark.cluster(voters=1, hosts=1, spares=1, shards=0)
@pytest.mark.parametrize("loss", ["membership", "secret"])
def test_host_returns_after_all_voters_were_replaced(cluster, checks, loss):
    founder, host = cluster.nodes
    admin = cluster.client(user=ADMIN)
    checks.allow_moves()
    wait_until("the host has reported", lambda: admin.get("/placement").body.count(b"memory_limit_bytes") > 1)
    cluster.kill(host)
    if loss == "secret":
        for name in ("peer-secret", "member-key"):
            (host.data_directory / name).unlink()
    else:
        run(cluster, "placement", "set", "--remove-after=3s")
        wait_until("it is removed", lambda: host.name not in cluster.member_names())
    with mock.patch.object(cluster, "options", return_value=[*cluster.options(cluster.spares[0]), "--as=voter"]):
        cluster.add_hosts(1)
    cluster.voters = cluster.nodes[-1:]
    run(cluster, "members", "remove", founder.name, "--wait=30s")
    cluster.kill(founder)
    cluster.start_nodes(host)
    assert host.name in cluster.member_names()


@pytest.mark.cluster(hosts=6, spares=1, shards=4)
def test_hosts_of_a_large_cluster_find_a_moved_one(cluster, checks):
    checks.allow_moves()
    moved, *others = cluster.hosts
    cluster.create_namespace("single", nodes=[moved.name])
    cluster.kill(moved)
    moved.ports = cluster.spares[0].ports
    cluster.start_nodes(moved)
    for host in others:
        cluster.wait_until_available(host, "/ns/single/kv?count")
    cluster.delete_namespace("single")


@pytest.mark.cluster(hosts=0, shards=4)
def test_shards_show_their_health(cluster):
    admin = cluster.client(user=ADMIN)

    def is_busy():
        name = admin.put(f"/ns/{SHARDED}/kv/key", bytes(WRITES)).headers["Parley-Shard"]
        shard = next(shard for shard in shards(cluster) if shard["name"] == name)
        return shard["requests_per_second"] > 0 and shard["size_bytes"] > WRITES

    def availability():
        return admin.get("/ns?health&consistency=stale").json()["items"][0]["availability"]

    wait_until("the shard reports its load", is_busy)
    assert run(cluster, "ns", "list", "--table").count(" available ") == len(shards(cluster)) + 1
    cluster.kill(cluster.voters[2])
    wait_until("it is degraded", lambda: availability() == "degraded")
    cluster.kill(cluster.voters[1])
    wait_until("it is unavailable", lambda: availability() == "unavailable")


@pytest.mark.cluster(voters=1, hosts=0, shards=4, namespaces=3)
def test_findings_and_metrics_cover_namespaces(cluster):
    admin = cluster.client(user=ADMIN)

    def watchers():
        return int(admin.get("/metrics").body.partition(b"\nparley_watchers ")[2].split()[0])

    cluster.create_namespace("team")
    watch = cluster.client(user=ADMIN).stream("GET", "/ns/team/watch")
    admin.put("/ns/team/queues/secret", {"max_length": 1})
    admin.post("/ns/team/queues/secret", b"1")
    wait_until("the watch is counted", lambda: watchers() == 1)
    wait_until("the queue is reported", lambda: b"In team, a queue is full" in admin.get("/doctor").body)
    assert b"secret" not in admin.get("/doctor").body
    assert b"\nparley_namespace_queue_messages 1\n" in admin.get("/metrics").body
    cluster.delete_namespace("team")
    wait_until("the watch is no longer counted", lambda: watchers() == 0)
    watch.close()


@pytest.mark.cluster(voters=1, hosts=0, shards=4, namespaces=3)
def test_console_history_covers_shards(cluster):
    admin = cluster.client(user=ADMIN)

    def is_shown():
        for number in range(WRITES // 10):
            admin.put(f"/ns/{SHARDED}/kv/{number}", b"")
        series = admin.get("/metrics/history").json()["series"]
        return series["keys"] and series["keys"][-1] >= WRITES // 10 and series["writes_per_second"][-1] >= WRITES // 10

    wait_until("the history has the keys and the writes", is_shown)


@pytest.mark.cluster(voters=1, hosts=0, shards=4, namespaces=3)
def test_new_shard_count_repeats_no_fencing_token(cluster, tmp_path):
    admin = cluster.client(user=ADMIN)
    cluster.create_namespace("carts", shards=2)
    admin.put("/ns/carts/kv/key", b"value")
    before = admin.post("/ns/carts/locks/job/acquire").json()["token"]
    (tmp_path / "keys").write_text(run(cluster, "export", "--ns=carts"))
    cluster.delete_namespace("carts")
    cluster.create_namespace("carts", shards=3)
    run(cluster, "import", "--ns=carts", tmp_path / "keys")
    assert admin.get("/ns/carts/kv/key").body == b"value"
    assert int(admin.post("/ns/carts/locks/job/acquire").json()["token"]) > int(before)
    cluster.delete_namespace("carts")
