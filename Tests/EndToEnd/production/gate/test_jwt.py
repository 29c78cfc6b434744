"""A login with a JWT. The extended tests have the refusals and faults."""

import base64

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN, SHARDED, USER, Cluster
from fixture.issuer import AUDIENCE, Issuer


def test_token_works_on_all_apis_until_its_issuer_is_deleted(cluster: Cluster) -> None:
    host = cluster.hosts[0]
    admin = cluster.client(host, ADMIN)
    with Issuer() as issuer:
        admin.put("/auth/issuers/ci", {"url": issuer.url, "audience": AUDIENCE})
        admin.put("/auth/bindings/ci", {"issuer": "ci", "claims": {"sub": "app"}, "user": USER, "ttl": "5m"})
        login = cluster.client(user=None).post("/auth/jwt", {"jwt": issuer.token()}).json()
        assert login["ttl_ms"] == 300_000
        calls = [
            ("native", "PUT", "/kv/app/jwt", b"1"),
            ("etcd", "POST", "/v3/kv/range", {"key": base64.b64encode(b"app/jwt").decode()}),
            ("consul", "GET", "/v1/kv/app/jwt"),
            ("native", "PUT", f"/ns/{SHARDED}/kv/jwt", b"1"),
        ]
        for api, *call in calls:
            cluster.client(host, api=api, token=login["token"]).request(*call)
        admin.delete("/auth/issuers/ci")
    for api, *call in calls:
        with pytest.raises(StatusError, match="status 40[13]"):
            cluster.client(host, api=api, token=login["token"]).request(*call)
