"""What a removed member loses, and how the members that missed its removal return."""

import hmac
import re
import shutil
from http import HTTPStatus
from unittest import mock

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN, SHARDED
from fixture.waiting import wait_until

# Longer than a leader takes to replace the secret.


def run(cluster, *arguments):
    return cluster.parley(*arguments, f"--endpoints={cluster.url(cluster.voters[0])}")


def secret(node):
    return (node.data_directory / "peer-secret").read_bytes().split()[0]


def admits(cluster, node, sender, *, with_secret=True):
    """Whether a node accepts the credentials in the sender's data directory."""
    proof = hmac.new(secret(sender), b"parley peer request", "sha256").hexdigest()[:32] if with_secret else "none"
    headers = {
        "Parley-Peer-Secret": f"{sender.name} {proof}",
        "Parley-Peer-Previous": proof,
        "Parley-Member-Key": (sender.data_directory / "member-key").read_text(),
    }
    client = cluster.client(node, user=None)
    try:
        client.stream("GET", "/peer/cluster", headers=headers).read()
    except StatusError as error:
        if error.status != HTTPStatus.FORBIDDEN:
            raise
        return False
    finally:
        client.close()
    return True


def wait_until_locked_out(cluster, removed, meanwhile=lambda: None):
    def is_locked_out():
        meanwhile()
        return not any(admits(cluster, node, removed) for node in cluster.nodes if node.is_running and node != removed)

    wait_until(f"{removed.name} is locked out", is_locked_out)


def stop_with_known_key(cluster, node):
    wait_until("its key is known", lambda: admits(cluster, cluster.voters[0], node, with_secret=False))
    cluster.kill(node)


def has_logged(node, pattern):
    return re.search(pattern, str(node.log_lines()))


@pytest.mark.cluster(hosts=2, shards=0)
def test_secret_is_replaced_without_a_failed_request(cluster, checks):
    relay, removed = cluster.hosts
    cluster.create_namespace(SHARDED, nodes=[node.name for node in cluster.voters])
    checks.allow_moves()
    cluster.declare_fault()
    clients = [cluster.client(node, ADMIN) for node in (*cluster.voters, relay)]

    def write():
        for client in clients:
            client.put("/kv/key", b"")
            client.put(f"/ns/{SHARDED}/kv/key", b"")

    run(cluster, "members", "remove", removed.name, "--wait=30s")
    assert admits(cluster, relay, removed)
    wait_until_locked_out(cluster, removed, write)
    write()
    assert {secret(node) for node in cluster.voters} == {secret(relay)}
    assert not any(has_logged(node, "status 403") for node in cluster.nodes)
    cluster.kill(removed)
    cluster.delete_namespace(SHARDED)


@pytest.mark.cluster(hosts=3, spares=1, shards=0)
def test_absent_nodes_return_unless_removed(cluster, checks):
    expired, moved, removed = cluster.hosts
    voter = cluster.voters[2]
    checks.allow_moves()
    stop_with_known_key(cluster, expired)
    run(cluster, "placement", "set", "--remove-after=3s")
    wait_until("it expires", lambda: expired.name not in cluster.member_names())
    run(cluster, "placement", "set", "--remove-after=1h")
    for node in (moved, removed, voter):
        stop_with_known_key(cluster, node)
    cluster.wait_until_available(cluster.voters[0], "/kv?count")
    run(cluster, "members", "remove", removed.name, "--wait=30s")
    wait_until_locked_out(cluster, removed)

    # The quorum now needs the voter that has the old secret.
    cluster.kill(cluster.voters[1])
    moved.ports = cluster.spares[0].ports
    cluster.start_nodes(voter, expired, moved)
    wait_until("all have the secret", lambda: {secret(voter), secret(expired), secret(moved)} == {secret(cluster.voters[0])})
    with mock.patch.object(cluster, "wait_until_available"):
        cluster.start_nodes(removed)
    wait_until("it learns of its removal", lambda: has_logged(removed, "this node was removed"))
    assert not admits(cluster, voter, removed)
    cluster.kill(removed)


@pytest.mark.cluster(voters=1, hosts=1, spares=1, shards=0)
@pytest.mark.parametrize("loss", [None, "membership", "secret"])
def test_host_returns_to_unknown_voters_with_a_new_secret(cluster, checks, loss):
    founder, host = cluster.nodes
    checks.allow_moves()
    old_options = list(cluster.options(host))
    stop_with_known_key(cluster, host)
    if loss == "secret":
        (host.data_directory / "peer-secret").unlink()
    if loss == "membership":
        run(cluster, "placement", "set", "--remove-after=3s")
        wait_until("it expires", lambda: host.name not in cluster.member_names())
    with mock.patch.object(cluster, "options", return_value=[*cluster.options(cluster.spares[0]), "--as=voter"]):
        cluster.add_hosts(1)
    cluster.voters = cluster.nodes[-1:]
    run(cluster, "members", "remove", founder.name, "--wait=30s")
    cluster.kill(founder)
    wait_until_locked_out(cluster, founder)
    # The leader contacts a member, so only a host with a loss needs a current `--join`.
    with mock.patch.object(cluster, "options", return_value=list(cluster.options(host)) if loss else old_options):
        cluster.start_nodes(host)
    wait_until("it has the secret", lambda: secret(host) == secret(cluster.voters[0]))


@pytest.mark.cluster(hosts=1, shards=0)
def test_removed_node_rejects_requests_with_the_cause(cluster, checks):
    (removed,) = cluster.hosts
    checks.allow_moves()
    cluster.declare_fault()
    run(cluster, "members", "remove", removed.name, "--wait=30s")
    wait_until("it learns of its removal", lambda: has_logged(removed, "this node was removed"))
    admin = cluster.client(removed, ADMIN)
    requests = [
        (cluster.client(removed, user=None), "POST", "/auth/jwt", {"jwt": "a.b.c"}),
        (cluster.client(removed, token="parley-ab-cd"), "GET", "/kv/app/key"),
        (admin, "GET", "/kv?consistency=stale"),
        (admin, "GET", "/leader"),
        (admin, "GET", "/doctor"),
    ]
    for client, *request in requests:
        with pytest.raises(StatusError, match="status 503.*removed from the cluster"):
            client.request(*request)
    cluster.parley("doctor", f"--endpoints={cluster.url(removed)},{cluster.url(cluster.voters[0])}")
    cluster.kill(removed)


@pytest.mark.cluster(hosts=0, spares=1, shards=0)
def test_founder_with_a_new_disk_names_a_leader_that_joined_later(cluster, checks):
    founder = cluster.voters[1]
    (leader,) = cluster.spares
    checks.allow_moves()
    cluster.declare_fault()
    with mock.patch.object(cluster, "options", return_value=[*cluster.options(leader), "--as=voter"]):
        cluster.add_hosts(1)
    run(cluster, "members", "remove", cluster.voters[2].name, "--wait=30s")
    run(cluster, "transfer", leader.name)
    cluster.kill(founder)
    shutil.rmtree(founder.data_directory)
    cluster.start_nodes(founder)
    assert cluster.client(founder, ADMIN).get("/leader").json()["name"] == leader.name
