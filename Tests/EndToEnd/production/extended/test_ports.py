"""The etcd and Consul ports of a namespace run beside its replica, on an I/O thread."""

import contextlib
import ctypes
import os
import time
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN, PASSWORD, SHARDED, USER

PTRACE_DETACH = 17
PTRACE_SEIZE = 0x4206
PTRACE_INTERRUPT = 0x4207
ROUNDS = 20
LOGIN_CLIENTS = 16
LOGIN_SECONDS = 4


@contextlib.contextmanager
def stalled_main_thread(node):
    """Stops one thread, which a signal cannot do."""
    libc = ctypes.CDLL(None, use_errno=True)

    def trace(request):
        if libc.ptrace(request, node.process.pid, None, None) != 0:
            raise OSError(ctypes.get_errno(), "ptrace")

    trace(PTRACE_SEIZE)
    try:
        trace(PTRACE_INTERRUPT)
        os.waitpid(node.process.pid, 0)
        yield
    finally:
        trace(PTRACE_DETACH)


@pytest.mark.cluster(voters=1, hosts=0, shards=1, port_namespace=SHARDED)
def test_ports_serve_while_the_main_thread_is_stalled(cluster):
    node = cluster.nodes[0]
    cluster.declare_fault()
    with stalled_main_thread(node), ThreadPoolExecutor() as executor:
        consul = cluster.client(api="consul")
        assert consul.put("/v1/kv/stalled", b"1").json() is True
        index = consul.get("/v1/kv/stalled").headers["X-Consul-Index"]
        blocked = executor.submit(consul.get, f"/v1/kv/stalled?raw&index={index}")
        # The key "stalled" and the value "2".
        cluster.client(api="etcd").post("/v3/kv/put", {"key": "c3RhbGxlZA==", "value": "Mg=="})
        assert blocked.result().body == b"2"
    admin = cluster.client(user=ADMIN)
    assert admin.get(f"/ns/{SHARDED}/kv/stalled").body == b"2"
    assert b'parley_consul_requests_total{route="/v1/kv/",code="200"} 3' in admin.get("/metrics").body


@pytest.mark.cluster(hosts=0, shards=1, port_namespace=SHARDED)
def test_password_logins_reach_the_root_group(cluster):
    for node in cluster.nodes:
        cluster.etcdctl(node, "put", "login", node.name)
        assert cluster.client(node).get(f"/ns/{SHARDED}/kv/login").body == node.name.encode()


@pytest.mark.cluster(hosts=0, shards=1, port_namespace=SHARDED)
def test_revocation_applies_to_the_next_call(cluster):
    admin = cluster.client(user=ADMIN)
    for _ in range(ROUNDS):
        token = admin.post("/auth/tokens", {"user": USER}).json()
        consul = cluster.client(user=None, api="consul")
        path = f"/v1/kv/revoked?token={token['token']}"
        consul.put(path, b"1")
        admin.delete(f"/auth/tokens/{token['id']}")
        with pytest.raises(StatusError) as denial:
            consul.get(f"{path}&stale")
        assert denial.value.status == HTTPStatus.FORBIDDEN


@pytest.mark.cluster(hosts=0, shards=1, port_namespace=SHARDED)
def test_ports_serve_while_users_log_in_and_out(cluster):
    def log_in_and_out(client):
        while time.monotonic() < end:
            token = client.post("/auth/login", {"user": USER, "password": PASSWORD}).json()["token"]
            client.stream("POST", "/auth/logout", headers={"Authorization": f"Bearer {token}"}).read()

    cluster.client(api="consul").put("/v1/kv/a", b"1")
    cluster.client(user=None).post("/auth/login", {"user": USER, "password": PASSWORD})
    ports = [(cluster.client(node, api="etcd"), cluster.client(node, api="consul")) for node in cluster.nodes]
    end = time.monotonic() + LOGIN_SECONDS
    with ThreadPoolExecutor(LOGIN_CLIENTS) as executor:
        logins = [executor.submit(log_in_and_out, cluster.client(user=None)) for _ in range(LOGIN_CLIENTS)]
        # A call that waits for every later logout fails after two seconds.
        while time.monotonic() < end:
            for etcd, consul in ports:
                assert etcd.post("/v3/kv/range", {"key": "YQ=="}).json()["count"] == "1"
                assert consul.get("/v1/kv/a?raw").body == b"1"
        for login in logins:
            login.result()


@pytest.mark.cluster(hosts=0, shards=1, port_namespace=SHARDED)
def test_acknowledged_write_is_in_the_audit_log(cluster):
    admin = cluster.client(user=ADMIN)
    consul = cluster.client(api="consul")
    for number in range(5 * ROUNDS):
        path = f"/v1/kv/audited/{number}"
        consul.put(path, b"1")
        assert f'"{path}"'.encode() in admin.get("/audit?here&max=10").body
