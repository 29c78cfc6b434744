"""While one of nine nodes or one link works only in part, the clients of the others must not notice."""

import base64
import contextlib
import http.client
import itertools
import signal
import socket
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixture import programs
from fixture.client import StatusError
from fixture.cluster import ADMIN, SHARDED, USER
from fixture.node import APIS
from fixture.waiting import wait_until

pytestmark = pytest.mark.cluster(hosts=6, shards=48, namespaces=24, isolated=True, election_timeout=None)
NORMAL_SECONDS = 8
# Longer than the TTL of the locks.
CHECKED_SECONDS = 12
PAUSE_SECONDS = 0.1
MAX_SLOWDOWN = 3
NAMESPACES = ("", f"/ns/{SHARDED}")


@contextlib.contextmanager
def switch(file):
    file.touch()
    yield
    file.unlink()


@contextlib.contextmanager
def pauses(node, stopped, running):
    done = threading.Event()

    def repeat():
        while not done.wait(running):
            node.process.send_signal(signal.SIGSTOP)
            done.wait(stopped)
            node.process.send_signal(signal.SIGCONT)

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        time.sleep(running)
        yield
    finally:
        done.set()
        thread.join()


@contextlib.contextmanager
def cut(first, second, is_one_way):
    """TCP needs both directions, so only datagrams pass a one-way cut."""
    assert [name for _, name in socket.if_nameindex() if name.startswith(("eth", "en"))] == [], "run fleet.sh"
    a, b = first.ports["native"], second.ports["native"]
    rules = f"meta skgid {a} th dport {b} drop; meta skgid {b} {'tcp' if is_one_way else 'th'} dport {a} drop;"
    programs.run("nft", "table ip cut { chain out { type filter hook output priority 0; " + rules + " }; }")
    try:
        yield
    finally:
        programs.run("nft", "delete table ip cut")


# The injection, the seconds until the cluster must have adapted, and the findings that name the cause.
FAULTS = {
    "hung": (lambda node, _: switch(node.hung_disk), 5, {"disk_stalled"}),
    "slow": (lambda node, _: switch(node.slow_disk), 30, {"disk_slow"}),
    "starved": (lambda node, _: pauses(node, 0.3, 0.02), 30, {"node_starved"}),
    "flapping": (lambda node, _: pauses(node, 7, 2), 5, {"node_flapping", "node_paused", "node_silent"}),
    "cut": (lambda node, peer: cut(node, peer, is_one_way=False), 5, {"link_cut"}),
    "oneway": (lambda node, peer: cut(node, peer, is_one_way=True), 5, {"link_cut"}),
}


def requests(api, namespace, key):
    """Returns a write and a read."""
    if api == "etcd":
        return [("POST", f"/v3/kv/{call}", {"key": base64.b64encode(key.encode()).decode()}) for call in ("put", "range")]
    return [(method, f"{'/v1' if api == 'consul' else namespace}/kv/{key}") for method in ("PUT", "GET")]


def access_keys(client, name, api, namespace, done):
    """Returns the start, the duration and the error of each request."""
    results = []
    for number in itertools.takewhile(lambda _: not done.wait(PAUSE_SECONDS), itertools.count()):
        for request in requests(api, namespace, f"app/{name}/{number}"):
            start = time.monotonic()
            try:
                client.request(*request)
                results.append((start, time.monotonic() - start, None))
            except (StatusError, OSError, http.client.HTTPException) as error:
                results.append((start, time.monotonic() - start, f"{name}: {error}"))
                client.close()
                break
    return results


def hold_lock(client, name, namespace, done):
    for line in client.stream("POST", f"{namespace}/locks/{name}/acquire?ttl=10s&hold&on_disconnect=revoke"):
        assert b'"error"' not in line, f"the hold in '{namespace}' at {name}"
        if done.is_set():
            return
    raise AssertionError(f"the hold in '{namespace}' at {name} has ended")


def led_and_followed(cluster, node):
    """Returns the paths of a namespace that the node leads, and of one in which it follows."""
    admin = cluster.client(user=ADMIN)
    paths = {}

    def has_both():
        paths.clear()
        for item in admin.get("/ns?health").json()["items"]:
            if node.name in item["nodes"] and "leader" in item:
                paths[item["leader"] == node.name] = f"/ns/{item['name']}"
        return paths.keys() == {True, False}

    wait_until(f"{node.name} leads and follows", has_both)
    return paths.values()


def p99(results):
    return statistics.quantiles([duration for _, duration, _ in results], n=100)[-1]


@pytest.mark.parametrize("role", ["voter", "host"])
@pytest.mark.parametrize("fault", FAULTS)
def test_healthy_nodes_keep_serving(cluster, checks, fault, role):
    """The victim leads one namespace and follows in another. The voter leads `default`, or is cut from its leader."""
    inject, detection_seconds, codes = FAULTS[fault]
    checks.keep_data()
    cluster.declare_fault()
    leader = cluster.leader()
    voter = next(node for node in cluster.voters if (node is leader) != ("link_cut" in codes))
    victim = voter if role == "voter" else cluster.hosts[0]
    healthy = [node for node in cluster.nodes if node is not victim]
    clients = [*itertools.product(healthy, NAMESPACES), *zip(healthy, itertools.cycle(led_and_followed(cluster, victim)))]
    done = threading.Event()
    with ThreadPoolExecutor(2 * len(clients)) as pool:
        holds = [pool.submit(hold_lock, cluster.client(node, ADMIN), node.name, path, done) for node, path in clients]
        loads = []
        for node, path in clients:
            api = "native" if path else APIS[healthy.index(node) % len(APIS)]
            user = USER if path in NAMESPACES else ADMIN
            loads.append(pool.submit(access_keys, cluster.client(node, user, api), node.name, api, path, done))
        try:
            time.sleep(NORMAL_SECONDS)
            normal_end = time.monotonic() - 1
            with inject(victim, leader):
                time.sleep(detection_seconds)
                checked_start = time.monotonic()
                time.sleep(CHECKED_SECONDS)
                done.set()
                results = [result for load in loads for result in load.result()]
                findings = cluster.client(healthy[-1], ADMIN).get("/doctor").json()["findings"]
        finally:
            done.set()
    # The first requests open connections and wake groups.
    normal = [result for result in results if normal_end - NORMAL_SECONDS / 2 < result[0] < normal_end]
    checked = [result for result in results if result[0] > checked_start]
    print(f"{fault} {role}: p99 is {p99(checked):.3f} s in {len(checked)} requests, normally {p99(normal):.3f} s")
    for hold in holds:
        hold.result()
    assert [error for _, _, error in checked if error] == []
    assert p99(checked) < MAX_SLOWDOWN * p99(normal)
    assert codes & {finding["code"] for finding in findings if victim.name in finding["nodes"]}, findings
