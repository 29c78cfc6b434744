"""Watches and mirrors."""

from harness import Context, scenario
from nodes import NODES, same
from programs import encoded
from proxy import Proxy


@scenario(quick=True)
def watch_and_mirror_report_changes(test: Context) -> None:
    client, text = test.driver(), "line\u2028\x85\nend".encode()
    start = client.call("put", key="w/a", value=b"\xff")["revision"]
    watch, mirror = client.start("watch", prefix="w/", **{"from": start}), client.start("mirror", prefix="w/")
    mirror.shows({"w/a": b"\xff"})
    client.call("put", key="w/b", value=text)
    client.call("delete", key="w/a")
    mirror.shows({"w/b": text})
    same(
        [(event["type"], event["key"], event.get("value")) for event in watch.first(3)],
        [("put", "w/a", encoded(b"\xff")), ("put", "w/b", encoded(text)), ("delete", "w/a", None)],
    )
    watch.stop()
    mirror.stop()


@scenario()
def watch_misses_and_repeats_nothing(test: Context) -> None:
    cluster = test.cluster
    for fault in cluster.faults:
        revisions = [cluster.call("PUT", "/kv/a", 0)["revision"]]
        leader, client = cluster.leader(), test.driver()
        watch, mirror = (
            client.start("watch", prefix="a", **{"from": revisions[0]}),
            client.start("mirror", prefix="a"),
        )
        watch.first(1)
        mirror.shows({"a": b"0"})
        with fault(leader):
            revisions += [cluster.call("PUT", "/kv/a", number)["revision"] for number in range(1, 21)]
            same([event["revision"] for event in watch.first(21)], revisions)
            mirror.shows({"a": b"20"})
        same(len(watch.events()), 21)


@scenario()
def interrupted_revision_is_delivered_once(test: Context) -> None:
    keys = [f"big/{number:0300}" for number in range(5000)]
    test.cluster.fill(keys)
    start = test.cluster.call("DELETE", "/kv?prefix=big/")["revision"]
    test.cluster.call("PUT", "/kv/big/end", 1)
    with Proxy(test.cluster, ["cut"]) as proxy:
        watch = test.driver(endpoints=proxy.url).start("watch", prefix="big/", **{"from": start})
        same([event["key"] for event in watch.first(5001)], [*keys, "big/end"])
        same(proxy.cuts, 1)


@scenario()
def compaction_ends_a_watch_but_not_a_mirror(test: Context) -> None:
    cluster, client = test.cluster, test.driver()
    start = cluster.call("PUT", "/kv/old", 1)["revision"]
    watch, mirror = client.start("watch", prefix="", **{"from": start}), client.start("mirror", prefix="")
    watch.first(1)
    mirror.shows({"old": b"1"})
    with client.paused():
        cluster.kill(*NODES)
        cluster.start(*NODES)
        cluster.call("DELETE", "/kv/old")
        for number in range(5):
            cluster.call("PUT", "/kv/new", number)
        cluster.call("POST", "/compact?keep=1")
    watch.fails("compacted")
    mirror.shows({"new": b"4"})


@scenario()
def mirror_follows_a_restore(test: Context) -> None:
    cluster = test.cluster
    cluster.call("PUT", "/kv/saved", 1)
    cluster.command("backup", "backup.parley")
    cluster.call("PUT", "/kv/later", 2)
    mirror = test.driver().start("mirror", prefix="")
    mirror.shows({"saved": b"1", "later": b"2"})
    cluster.replace("backup.parley")
    mirror.shows({"saved": b"1"})
    cluster.call("PUT", "/kv/saved", 3)
    mirror.shows({"saved": b"3"})


@scenario()
def mirror_follows_a_cluster_that_starts_over(test: Context) -> None:
    for number in range(20):
        test.cluster.call("PUT", "/kv/old", number)
    mirror = test.driver().start("mirror", prefix="")
    mirror.shows({"old": b"19"})
    test.cluster.replace(None)
    test.cluster.call("PUT", "/kv/new", 1)
    mirror.shows({"new": b"1"})


@scenario()
def rebuilt_cluster_ends_a_watch_but_not_a_mirror(test: Context) -> None:
    """The new cluster has already passed the revisions that the clients have seen."""

    def fill(key: str, writes: int) -> None:
        test.cluster.call("PUT", "/ns/carts", {"shards": 2})
        for base in ("", "/ns/carts") * writes:
            test.cluster.call("PUT", f"{base}/kv/{key}", 1)

    fill("old", 1)
    plain, sharded = test.driver(), test.driver(ns="carts")
    watch = plain.start("watch", prefix="", **{"from": 1})
    watch.first(1)
    mirrors = [client.start("mirror", prefix="") for client in (plain, sharded)]
    for mirror in mirrors:
        mirror.shows({"old": b"1"})
    with plain.paused(), sharded.paused():
        test.cluster.replace(None)
        fill("new", 5)
    watch.fails("compacted")
    for mirror in mirrors:
        mirror.shows({"new": b"1"})


@scenario()
def mirror_spans_shards(test: Context) -> None:
    test.cluster.call("PUT", "/ns/carts", {"shards": 3})
    client, keys = test.driver(ns="carts", endpoints=test.cluster.endpoints(0)), list("abcdefgh")
    for key in keys:
        client.call("put", key=key, value=b"1")
    if "list" not in test.without:
        same(client.call("list", prefix="")["keys"], keys)
    mirror = client.start("mirror", prefix="")
    mirror.shows(dict.fromkeys(keys, b"1"))
    test.cluster.kill(0)
    for key in keys:
        client.call("put", key=key, value=b"2")
    mirror.shows(dict.fromkeys(keys, b"2"))
