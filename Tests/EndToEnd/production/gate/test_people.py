"""The users of issuers: derived roles, suspension, removal and names."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from fixture.client import StatusError, lines
from fixture.cluster import ADMIN, SHARDED, USER, Cluster
from fixture.issuer import AUDIENCE, Issuer

STAFF = {"issuer": "people", "user_claim": "email", "groups": {"dev": [USER]}}


@pytest.fixture
def issuer(cluster: Cluster) -> Iterator[Issuer]:
    admin = cluster.client(user=ADMIN)
    with Issuer() as started:
        admin.put("/auth/issuers/people", {"url": started.url, "audience": AUDIENCE})
        admin.put("/auth/bindings/staff", STAFF)
        yield started
        admin.delete("/auth/issuers/people")


def log_in(cluster: Cluster, issuer: Issuer, binding: str | None = None, **claims: Any) -> str:
    jwt = issuer.token(**{"sub": "1", "email": "ann", "groups": ["dev"]} | claims)
    body = {"jwt": jwt} | ({"binding": binding} if binding else {})
    return cluster.client(user=None).post("/auth/jwt", body).json()["token"]


@contextmanager
def refused(pattern: str) -> Iterator[None]:
    with pytest.raises(StatusError, match=f"status {pattern}"):
        yield


def test_roles_follow_the_bindings_and_the_claims(cluster: Cluster, issuer: Issuer) -> None:
    admin = cluster.client(user=ADMIN)
    ann = cluster.client(token=log_in(cluster, issuer, groups=["dev", "ops"], hd="corp"))
    admin.put("/auth/bindings/staff", STAFF | {"ttl": "10m", "claims": {"hd": "corp"}, "groups": {"ops": ["admin"]}})
    assert ann.get("/auth/whoami").json()["roles"] == ["admin"]
    with refused("401.*match no binding"):
        log_in(cluster, issuer, groups=["ops"], hd="partner")
    assert ann.get("/auth/whoami").json()["roles"] == []


def test_suspension_ends_streams_and_logins(cluster: Cluster, issuer: Issuer) -> None:
    admin = cluster.client(user=ADMIN)
    token = log_in(cluster, issuer)
    paths = ["/watch?prefix=app/", f"/ns/{SHARDED}/watch?prefix=app/"]
    streams = [cluster.client(cluster.hosts[0], token=token).stream("GET", path) for path in paths]
    admin.post("/auth/users/ann/suspend")
    for stream in streams:
        assert "unauthenticated" in str(list(lines(stream))[-1])
    with refused("40[13]"):
        cluster.client(api="consul", token=token).get("/v1/kv/app/a")
    with refused("401.*suspended"):
        log_in(cluster, issuer, email="renamed")
    assert admin.get("/auth/users/ann").json()["suspended_at"]
    admin.post("/auth/users/ann/resume")
    cluster.client(token=log_in(cluster, issuer)).get(f"/ns/{SHARDED}/kv?count")


def test_removal_and_a_new_subject(cluster: Cluster, issuer: Issuer) -> None:
    admin = cluster.client(user=ADMIN)
    name, path = "zoë_x.test#EXT#@corp.test", "/auth/users/zo%C3%AB_x.test%23EXT%23@corp.test"
    log_in(cluster, issuer, email=name)
    with refused("401.*relink"):
        log_in(cluster, issuer, email=name, sub="2")
    admin.post(f"{path}/relink", {"subject": "2"})
    cluster.client(cluster.hosts[0], token=log_in(cluster, issuer, email=name, sub="2")).get(f"/ns/{SHARDED}/kv?count")
    with refused("400.*NFC"):
        admin.delete(path.replace("%C3%AB", "e%CC%88"))
    issued = int(time.time())
    admin.delete(path)
    with refused("401.*was removed"):
        log_in(cluster, issuer, email=name, sub="2", iat=issued)
    log_in(cluster, issuer, email=name, sub="2", iat=issued + 30)


def test_no_binding_admits_everyone_or_hides_another(cluster: Cluster, issuer: Issuer) -> None:
    admin = cluster.client(user=ADMIN)
    local = {"issuer": "people", "user": USER}
    for claims in ({"aud": AUDIENCE}, {"/iss": issuer.url, "sub": "*"}, {"sub": "repo:*"}):
        with refused("422.*claims"):
            admin.put("/auth/bindings/local", local | {"claims": claims})
    with refused("422.*groups_claim"):
        admin.put("/auth/bindings/local", STAFF | {"groups_claim": "aud"})
    admin.put("/auth/bindings/local", local | {"claims": {"sub": "1"}})
    with refused("401.*name one"):
        log_in(cluster, issuer)
    for binding, user in {"local": USER, "staff": "ann"}.items():
        assert cluster.client(token=log_in(cluster, issuer, binding)).get("/auth/whoami").json()["user"] == user
