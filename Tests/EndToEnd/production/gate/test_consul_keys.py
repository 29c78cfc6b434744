"""Keys that Consul's clients share with those of the other APIs."""

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN


def test_other_writes_keep_a_lock(cluster):
    consul = cluster.client(user=ADMIN, api="consul")
    session = consul.put("/v1/session/create", None).json()["ID"]
    consul.put(f"/v1/kv/app/lock?acquire={session}&flags=7", b"")
    cluster.client().put("/kv/app/lock", {"by": "native"})
    with pytest.raises(StatusError, match=r"(?s)status 409.*lock_held"):
        cluster.client(user=ADMIN).put("/kv/app/lock?ttl=1s", b"")
    cluster.etcdctl(cluster.voters[0], "put", "app/lock", "etcd")
    (key,) = consul.get("/v1/kv/app/lock").json()
    assert (key["Session"], key["Flags"]) == (session, 7)
    consul.put(f"/v1/session/destroy/{session}", None)
    assert "Session" not in consul.get("/v1/kv/app/lock").json()[0]


def test_put_ends_a_native_ttl(cluster):
    consul = cluster.client(api="consul")
    cluster.client(user=ADMIN).put("/kv/app/expiring?ttl=1m", b"")
    assert "Session" in consul.get("/v1/kv/app/expiring").json()[0]
    consul.put("/v1/kv/app/expiring", b"")
    assert "Session" not in consul.get("/v1/kv/app/expiring").json()[0]


@pytest.mark.parametrize("api", ["native", "etcd"])
def test_wrong_port_is_no_empty_store(cluster, api):
    with pytest.raises(StatusError, match=r"(?s)status 400.*--listen-consul"):
        cluster.client(api=api).get("/v1/kv/?recurse")
