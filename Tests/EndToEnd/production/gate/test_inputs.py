"""Input is applied or reported, also through relays and shards."""

import base64
import json

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN, PASSWORD, SHARDED, USER


@pytest.mark.parametrize("prefix", ["", f"/ns/{SHARDED}"])
def test_parameters_in_a_body(cluster, prefix):
    for node in cluster.nodes:
        admin = cluster.client(node, ADMIN)
        key = f"{prefix}/kv/body"
        admin.put(key, b"1")
        with pytest.raises(StatusError, match="status 412"):
            admin.request("DELETE", key, {"if_rev": 999_999})
        assert admin.request("GET", f"{prefix}/kv", {"prefix": "body", "count": True}).json()["count"] == 1
        with pytest.raises(StatusError, match="status 400"):
            admin.request("DELETE", key, {"comment": "done"})
        with pytest.raises(StatusError, match=f"try POST {prefix}/locks/a/acquire"):
            admin.request("POST", f"{prefix}/lock/a")
        admin.delete(key)


def test_login_is_for_the_user_in_its_body(cluster):
    admin = cluster.client(user=ADMIN)
    assert admin.post("/auth/login", {"user": ADMIN}).json()["user"] == ADMIN
    assert admin.post("/auth/login", {"user": USER, "password": PASSWORD}).json()["user"] == USER
    for status, body in ((422, {"user": USER}), (401, {"user": USER, "password": "a wrong password"})):
        with pytest.raises(StatusError, match=f"status {status}"):
            admin.post("/auth/login", body)


def test_role_stays_in_the_namespace_of_its_command(cluster):
    options = [f"--endpoints={cluster.url(cluster.voters[0])}", f"--ns={SHARDED}"]
    role = json.loads(cluster.parley("role", "set", "owner", "--allow=admin=*", "--allow=read=default/kv:a/b", *options))
    assert {grant["resource"] for grant in role["grants"]} == {f"{SHARDED}/*", "kv:a/b"}
    cluster.client(user=ADMIN).delete("/auth/roles/owner")


def test_etcd_lock_is_not_granted_after_its_deadline(cluster):
    etcd = cluster.client(user=ADMIN, api="etcd")
    lock = {"name": base64.b64encode(b"deploy").decode()}
    held = etcd.post("/v3/lock/lock", lock).json()
    with pytest.raises(StatusError, match="deadline exceeded"):
        etcd.stream("POST", "/v3/lock/lock", lock, {"Grpc-Timeout": "1S"})
    etcd.post("/v3/lock/unlock", {"key": held["key"]})
    held = json.load(etcd.stream("POST", "/v3/lock/lock", lock, {"Grpc-Timeout": "20S"}))
    etcd.post("/v3/lock/unlock", {"key": held["key"]})
