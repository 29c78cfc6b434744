"""Namespaces accept logins without holding them, or the users of other tenants."""

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN, PASSWORD, SHARDED, USER
from fixture.waiting import wait_until

KEY = f"/ns/{SHARDED}/kv/login"


def status(client, token, method, path):
    try:
        response = client.stream(method, path, headers={"Authorization": f"Bearer {token}"})
    except StatusError as error:
        return error.status
    response.read()
    return response.status


def test_login_works_on_every_node_until_logout(cluster):
    admin = cluster.client(user=ADMIN)
    admin.put(KEY, b"")
    anonymous = cluster.client(user=None)
    for node in cluster.nodes:
        login = anonymous.post("/auth/login", {"user": USER, "password": PASSWORD}).json()
        client = cluster.client(node, user=None)
        assert status(client, login["token"], "PUT", KEY) == 200
    wait_until("the use is recorded", lambda: admin.get(f"/auth/tokens/{login['id']}").json()["last_used_at"])
    assert status(client, login["token"], "POST", "/auth/logout") == 204
    assert status(client, login["token"], "GET", KEY) == 401


def test_backup_omits_other_tenants(cluster):
    admin = cluster.client(user=ADMIN)
    admin.put("/auth/roles/stranger", {"grants": [{"resource": "elsewhere/kv", "actions": ["read"]}]})
    admin.put("/auth/users/stranger", {"roles": ["stranger"]})
    token = admin.post("/auth/tokens", {"user": "stranger"}).json()["token"]
    with pytest.raises(StatusError, match="status 403"):
        cluster.client(user=None).stream("GET", KEY, headers={"Authorization": f"Bearer {token}"})
    backup = admin.get(f"/ns/{SHARDED}/shards/0/snapshots/latest").body
    assert USER.encode() in backup
    assert b"stranger" not in backup
