"""An autoscaler replaces all of 30 hosts three times while a client writes."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN, SHARDED
from fixture.waiting import wait_until

HOSTS = 30
ROUNDS = 3
BATCH = 10
PAUSE_SECONDS = 0.05
pytestmark = pytest.mark.cluster(hosts=HOSTS, spares=HOSTS * ROUNDS, isolated=True, sync_delay_ms=0)


def write_keys(client, done):
    """A write may fail with its replica's node, but a second failure means that its shard has no quorum."""
    paths = []
    for number in itertools.takewhile(lambda _: not done.wait(PAUSE_SECONDS), itertools.count()):
        paths.append(f"/ns/{SHARDED}/kv/{number}")
        try:
            client.put(paths[-1], b"value")
        except StatusError:
            client.put(paths[-1], b"value")
    return paths


def wait_until_empty(admin, hosts):
    def are_empty():
        namespace = admin.get(f"/ns/{SHARDED}").json()
        return not {host.name for host in hosts} & {*namespace["nodes"], *namespace["leaving"]}

    wait_until("the replicas have moved", are_empty)


def replace_singly(cluster, admin):
    for number, host in enumerate(list(cluster.hosts)):
        cluster.destroy(host)
        if number % 2:
            cluster.spares[0].ports = host.ports
        cluster.add_hosts(1)
        wait_until_empty(admin, [host])


def replace_with_drains(cluster, admin):
    for _ in range(HOSTS // BATCH):
        old = cluster.hosts[:BATCH]
        cluster.add_hosts(BATCH)
        for host in old:
            admin.request("PATCH", f"/members/{host.name}", {"drain": True})
        wait_until_empty(admin, old)
        for host in old:
            cluster.destroy(host)


@pytest.mark.parametrize("replace", [replace_singly, replace_with_drains])
def test_replaced_hosts_leave_nothing_behind(cluster, checks, replace):
    checks.allow_moves()
    cluster.declare_fault()
    admin = cluster.client(user=ADMIN)
    admin.request("PATCH", "/placement", {"repair_after": "1s", "remove_after": "5s"})
    done = threading.Event()
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write_keys, cluster.client(), done)
        try:
            for _ in range(ROUNDS):
                replace(cluster, admin)
        finally:
            done.set()
    assert admin.get(f"/ns/{SHARDED}/kv?count").json()["count"] == len(writer.result()) > 0
    wait_until("no dead member is left", lambda: cluster.member_names() == {node.name for node in cluster.nodes})
    print(f"{replace.__name__}: {len(writer.result())} writes")
