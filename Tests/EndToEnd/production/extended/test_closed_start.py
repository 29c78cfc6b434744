"""What clients get from a node that has yet to confirm whether authentication is enabled."""

import shutil
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN, PASSWORD, SHARDED
from fixture.waiting import wait_until

CALLS = [
    ("native", "PUT", "/kv/key", b""),
    ("native", "GET", "/kv?count&consistency=stale", None),
    ("native", "GET", f"/ns/{SHARDED}/kv?count", None),
    ("native", "POST", "/auth/bootstrap", None),
    ("native", "GET", "/peer/cluster", None),
    ("etcd", "POST", "/v3/kv/put", {"key": "YQ=="}),
    ("etcd", "POST", "/v3/auth/user/add", {"name": "early", "password": PASSWORD}),
    ("consul", "PUT", "/v1/kv/key", b""),
]
READS = {"native": "/kv?count", "etcd": "/metrics", "consul": "/v1/catalog/nodes"}


@pytest.mark.cluster(hosts=0, shards=4, users=False, tls=False, backups=False)
@pytest.mark.parametrize("is_new", [False, True])
def test_no_anonymous_call_succeeds(cluster, checks, is_new):
    checks.allow_moves()
    file = cluster.directory / "password"
    file.write_bytes(f"{PASSWORD}\r\n".encode())
    cluster.extra_options.append(f"--root-password-file={file}")
    # In a running cluster, one node with the option is enough.
    nodes = cluster.voters if is_new else cluster.voters[:1]
    for node in nodes:
        cluster.kill(node)
        if is_new:
            shutil.rmtree(node.data_directory)

    def repeat_until_ready(call):
        api, *request = call
        client, probe = cluster.client(user=None, api=api), cluster.client(user=None)

        def is_last_attempt():
            is_ready = probe.is_available("/readyz")
            with pytest.raises((StatusError, OSError)):
                client.request(*request)
            client.close()
            return is_ready

        wait_until("the node is ready", is_last_attempt)

    with ThreadPoolExecutor(len(CALLS)) as pool:
        results = pool.map(repeat_until_ready, CALLS)
        cluster.start_nodes(*nodes)
        list(results)
    client = cluster.client(user=None)
    with pytest.raises(StatusError) as refusal:
        client.put("/kv/key", b"")
    assert refusal.value.status == HTTPStatus.UNAUTHORIZED
    token = client.post("/auth/login", {"user": ADMIN, "password": PASSWORD}).json()["token"]
    client.stream("PUT", "/auth?enabled=false", headers={"Authorization": f"Bearer {token}"}).read()
    client.put("/kv/key", b"")


@pytest.mark.cluster(voters=1, hosts=1, shards=0, backups=False)
def test_a_joining_node_asks_no_user_for_a_certificate(cluster, checks):
    voter, host = cluster.nodes
    checks.allow_moves()
    cluster.extra_options.append(f"--tls-client-ca={cluster.certificates / 'ca.crt'}")
    for node in cluster.nodes:
        cluster.kill(node)
    cluster.start_nodes(voter)
    shutil.rmtree(host.data_directory)

    def repeat_until_served(api, path):
        client = cluster.client(host, ADMIN, api=api)
        # A 4xx status raises, as clients take it to be final.
        wait_until(f"the {api} port serves", lambda: client.is_available(path))

    with ThreadPoolExecutor(len(READS)) as pool:
        results = pool.map(repeat_until_served, READS, READS.values())
        cluster.start_nodes(host)
        list(results)
