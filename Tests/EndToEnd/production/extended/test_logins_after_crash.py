"""A namespace knows the last login and logout after a crash, although `default` has no quorum."""

import time

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN, PASSWORD

IDLE_SECONDS = 9
PATH = "/ns/single/kv?count"


@pytest.mark.cluster(hosts=0, shards=0)
@pytest.mark.parametrize("logs_out", [False, True])
def test_last_change_survives(cluster, logs_out):
    node = cluster.voters[0]
    cluster.create_namespace("single", nodes=[node.name], shards=2)
    cluster.client(user=ADMIN).put(f"/auth/users/{ADMIN}", {"password": PASSWORD})
    cluster.wait_until_available(node, PATH)
    time.sleep(IDLE_SECONDS)
    client = cluster.client(user=None)
    token = client.post("/auth/login", {"user": ADMIN, "password": PASSWORD}).json()["token"]
    headers = {"Authorization": f"Bearer {token}"}
    if logs_out:
        client.stream("POST", "/auth/logout", headers=headers).read()
    time.sleep(0.4 if logs_out else 3)
    for voter in cluster.voters:
        cluster.kill(voter)
    cluster.start_nodes(node, ready_path=PATH)
    client.close()
    if logs_out:
        with pytest.raises(StatusError, match="does not know the token"):
            client.stream("GET", PATH, headers=headers)
    else:
        assert client.stream("GET", PATH, headers=headers).read()
    # Without a quorum, the namespace can't be deleted.
    cluster.kill(node)
