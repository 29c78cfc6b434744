"""Tests that break the rules on purpose. test_fixture.py runs them, and checks how each is reported."""

import socket

import pytest
from fixture import checks as checks_module
from fixture.client import LOOPBACK
from fixture.resources import MIB
from fixture.waiting import TIMEOUT_SECONDS, wait_until

pytestmark = pytest.mark.cluster(
    voters=1,
    hosts=0,
    zones=0,
    threads=1,
    shards=0,
    sync_delay_ms=0,
    tls=False,
    users=False,
    backups=False,
    etcd=False,
    consul=False,
)
known_violation = pytest.mark.known_violation("a sample", match="known:")


@pytest.fixture(autouse=True)
def short_wait(monkeypatch):
    """These leaks are permanent, so a long wait would only cost time."""
    monkeypatch.setattr(checks_module, "RETURN_SECONDS", 3)


def test_clean(cluster):
    cluster.client().put("/kv/key", b"1")


def test_namespace_left(cluster):
    cluster.create_namespace("left")


def test_connection_left(cluster, request):
    connection = socket.create_connection((LOOPBACK, cluster.nodes[0].ports["native"]), TIMEOUT_SECONDS)
    request.addfinalizer(connection.close)
    connection.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
    assert connection.recv(1)


def test_values_left(cluster):
    client = cluster.client()
    for number in range(2 * checks_module.MEMORY_ALLOWANCE // MIB):
        client.put(f"/kv/{number}", bytes(MIB))


@pytest.mark.cluster(shards=2)
def test_undeclared_restart(cluster):
    node = cluster.nodes[0]
    node.kill()
    cluster.start_nodes(node)
    cluster.wait_until_available(node, "/ns/sharded/kv?count")


@pytest.mark.cluster(tls=True)
def test_warning_before_fault(cluster):
    node = cluster.nodes[0]
    start = len(node.log_lines())
    (cluster.directory / "certificates/n1.crt").write_text("damaged")
    wait_until("the node warns", lambda: any('"warning"' in line for line in node.log_lines()[start:]))
    cluster.declare_fault()


def test_exit_after_fault(cluster):
    cluster.declare_fault()
    cluster.nodes[0].process.kill()
    cluster.nodes[0].process.wait(TIMEOUT_SECONDS)


@pytest.mark.cluster(election_timeout="invalid")
def test_failed_start(cluster):
    pass


@known_violation
def test_known(checks):
    checks.expect(False, "known: violation")


@known_violation
def test_known_but_fixed(checks):
    checks.expect(True, "known: violation")


@known_violation
def test_known_and_other_violation(cluster, checks):
    checks.expect(False, "known: violation")
    cluster.create_namespace("left")


@known_violation
def test_known_and_failed_request(cluster, checks):
    checks.expect(False, "known: violation")
    cluster.client().get("/kv/missing")
