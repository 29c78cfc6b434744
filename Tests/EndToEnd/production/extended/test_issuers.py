"""Logins through an issuer: refusals, keys, groups, revocation and load."""

import json
import shutil
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN, SHARDED, USER, Cluster
from fixture.issuer import AUDIENCE, DISCOVERY, Issuer
from fixture.node import Node
from fixture.waiting import wait_until

pytestmark = pytest.mark.cluster(shards=4, hosts=1)
CLIENTS = 1000
HANDSHAKES = 32


@pytest.fixture
def issuer() -> Iterator[Issuer]:
    with Issuer() as started:
        yield started


def command(cluster: Cluster, *arguments: str) -> str:
    return cluster.parley(*arguments, f"--endpoints={cluster.url(cluster.voters[0])}")


def trust(cluster: Cluster, name: str, url: str, *options: str) -> None:
    command(cluster, "issuer", "set", name, f"--url={url}", f"--audience={AUDIENCE}", *options)
    command(cluster, "binding", "set", name, f"--issuer={name}", "--claim=sub=app*", f"--user={USER}")


def log_in(cluster: Cluster, jwt: str, node: Node | None = None, **fields: str) -> dict[str, Any]:
    return cluster.client(node, None).post("/auth/jwt", {"jwt": jwt, **fields}).json()


def refused(pattern: str, call: Callable[..., object], *arguments: object) -> None:
    with pytest.raises(StatusError, match=f"status {pattern}"):
        call(*arguments)


def test_refusals_are_audited_without_secrets(cluster: Cluster, issuer: Issuer) -> None:
    trust(cluster, "refusals", issuer.url, "--client-id=console")
    assert log_in(cluster, issuer.token(padding="x" * 11_800) + "\n")["user"] == USER
    tokens = {
        "audience": issuer.token(aud="other"),
        "configured issuer": issuer.token(iss=f"{issuer.url}/other"),
        "algorithm": issuer.token({"alg": "HS256"}),
        "signature": issuer.token().rpartition(".")[0] + "." + issuer.token(sub="other").rpartition(".")[2],
        "expired": issuer.token(exp=time.time() - 1),
        "not valid yet": issuer.token(nbf=time.time() + 300),
        "no binding": issuer.token(sub="other"),
        "longer than": issuer.token(padding="x" * 13_000),
    }
    for cause, jwt in tokens.items():
        refused(f"401.*{cause}", log_in, cluster, jwt)
    secrets = [part for jwt in tokens.values() for part in jwt.split(".")[1:]]
    fields = {"returned state": "returned_state", "nonce": "nonce", "invalid_grant": "code_verifier"}
    for cause, field in fields.items():
        body = issuer.sign_on("refusals", "console") | {field: "wrong"}
        secrets.append(body["code"])
        refused(f"401.*{cause}", cluster.client(user=None).post, "/auth/sso", body)
    audit = cluster.client(user=ADMIN).get("/audit").body.decode()
    reasons = " ".join(item["access"]["reason"] for item in json.loads(audit)["items"] if item["status"] == 401)
    assert [cause for cause in [*tokens, *fields] if cause not in reasons] == []
    logs = audit + "".join(node.log_file.read_text() for node in cluster.nodes)
    assert [secret for secret in secrets if secret in logs] == []


def test_static_keys_and_narrowing(cluster: Cluster, issuer: Issuer, tmp_path: Path) -> None:
    def set_keys(text: str) -> None:
        (tmp_path / "keys").write_text(text)
        trust(cluster, "static", issuer.url, f"--keys={tmp_path}/keys")

    set_keys(issuer.public_pem())
    client = cluster.client(token=log_in(cluster, issuer.token())["token"])
    issuer.rotate()
    set_keys(json.dumps({"keys": issuer.keys}))
    admin = cluster.client(user=ADMIN)
    for path in ("/auth/issuers/static", "/auth/bindings/static"):
        current = admin.get(path)
        admin.stream("PUT", path, current.json(), {"If-Match": current.headers["ETag"]}).read()
    client.get("/auth/whoami")
    set_keys(issuer.public_pem())
    refused("401", client.get, "/auth/whoami")
    command(cluster, "binding", "set", "nested", "--issuer=static", "--claim=/a~1b/id=7", f"--user={ADMIN}")
    jwt = issuer.token(**{"a/b": {"id": 7}})
    refused("401.*name one", log_in, cluster, jwt)
    assert log_in(cluster, jwt, binding="nested")["user"] == ADMIN
    assert issuer.requests == []


def test_groups_map_to_roles_at_each_login(cluster: Cluster, issuer: Issuer) -> None:
    trust(cluster, "people", issuer.url)
    for name, group in {"developers": f"cn=dev={USER}", "operators": "ops=admin"}.items():
        command(cluster, "binding", "set", name, "--issuer=people", "--user-claim=email", f"--group={group}")

    def person(claims: dict[str, Any]) -> str:
        return log_in(cluster, issuer.token(**{"sub": "1", "email": "ann", "groups": ["cn=dev", "ops"]} | claims))["token"]

    token = person({})
    ann = cluster.client(token=token)
    assert ann.get("/auth/whoami").json()["roles"] == ["admin", USER]
    password = {"password": "a long password"}
    refused("403", ann.put, "/auth/users/second", password)
    refused("403", cluster.client(api="etcd", token=token).post, "/v3/auth/user/add", password | {"name": "second"})
    refused("403", cluster.client(user=ADMIN).put, "/auth/users/ann", password)
    assert ann.post("/auth/tokens", {"user": ADMIN}).json()["expires_at"]
    refused("401.*is local", person, {"email": ADMIN})
    refused("401.*another issuer or subject", person, {"sub": "2"})
    refused("401.*email_verified", person, {"email_verified": False})
    refused("401.*'groups'.*missing", person, {"groups": None})
    refused("401.*'groups'.*overflowed", person, {"groups": None, "_claim_names": {"groups": "src1"}})
    person({"groups": "cn=dev"})
    assert ann.get("/auth/whoami").json()["roles"] == [USER]
    refused("401.*no group", person, {"groups": []})
    assert ann.get("/auth/whoami").json()["roles"] == []
    person({})
    command(cluster, "binding", "remove", "operators")
    assert ann.get("/auth/whoami").json()["roles"] == [USER]
    command(cluster, "binding", "remove", "developers")
    refused("401", ann.get, "/auth/whoami")


def test_demotions_last_and_spare_others(cluster: Cluster, issuer: Issuer) -> None:
    def person(groups: list[str] | None, age: int = 0) -> str:
        jwt = issuer.token(sub="1", email="o'brien+ops@example.com", groups=groups, iat=int(time.time()) - age)
        return log_in(cluster, jwt)["token"]

    trust(cluster, "staff", issuer.url)
    binding = ["binding", "set", "staff", "--issuer=staff", "--user-claim=email", f"--group=dev={USER}"]
    command(cluster, *binding, "--group=ops=admin")
    operator = cluster.client(token=log_in(cluster, issuer.token(sub="2", email="bob", groups=["ops"]))["token"])
    client = cluster.client(token=person(["dev"]))
    person(["dev"], 60)
    refused("401.*newer JWT", person, ["ops"], 30)
    command(cluster, *binding)
    refused("401", operator.get, "/auth/whoami")
    client.get(f"/ns/{SHARDED}/kv?count")
    refused("401.*missing", person, None)
    assert client.get("/auth/whoami").json()["roles"] == []


def test_new_key_with_the_same_id(cluster: Cluster, issuer: Issuer) -> None:
    trust(cluster, "reused", issuer.url)
    log_in(cluster, issuer.token())
    header = {"kid": issuer.keys.pop()["kid"]}
    issuer.rotate()
    issuer.keys[0] |= header
    assert log_in(cluster, issuer.token(header))["user"] == USER


def test_failing_token_endpoint_is_reported(cluster: Cluster, issuer: Issuer) -> None:
    trust(cluster, "failing", issuer.url, "--client-id=console")
    log_in(cluster, issuer.token())
    cluster.declare_fault()
    issuer.is_down = True
    refused("503", cluster.client(user=None).post, "/auth/sso", issuer.sign_on("failing", "console"))
    admin = cluster.client(user=ADMIN)
    wait_until("the doctor reports it", lambda: f"{issuer.url}/token" in admin.get("/doctor").body.decode())
    admin.delete("/auth/issuers/failing")


def test_keys_survive_rotation_outage_and_restart(cluster: Cluster, issuer: Issuer) -> None:
    trust(cluster, "outage", issuer.url)
    first = issuer.token()
    log_in(cluster, first)
    issuer.keys.clear()
    issuer.rotate()
    log_in(cluster, issuer.token())
    for _ in range(40):
        refused("(401|429).*signature", log_in, cluster, first)
    assert issuer.requests.count((DISCOVERY, None)) <= 6
    issuer.is_down = True
    for node in cluster.nodes:
        cluster.kill(node)
    cluster.start_nodes(*cluster.nodes)
    for node in cluster.nodes:
        log_in(cluster, issuer.token(), node)
    refused("503.*issuer_unavailable", log_in, cluster, first)
    admin = cluster.client(user=ADMIN)
    wait_until("the doctor reports the outage", lambda: b"issuer_unavailable" in admin.get("/doctor").body)


def test_discovery_is_confined(cluster: Cluster, issuer: Issuer, tmp_path: Path) -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(cluster.certificates / "n1.crt", cluster.certificates / "n1.key")
    authority = f"--issuer-ca={cluster.certificates}/ca.crt"
    host = cluster.hosts[0]
    file = tmp_path / "token"
    file.write_text("old")
    with Issuer(tls) as kubernetes:
        kubernetes.bearer = "renewed"
        kubernetes.discovery["jwks_uri"] = f"{issuer.url}/keys"
        cluster.extra_options.append(f"--issuer-token-file={kubernetes.url}={file}")
        cluster.kill(host)
        cluster.start_nodes(host)
        trust(cluster, "k8s", kubernetes.url)
        refused("503.*certificate", log_in, cluster, kubernetes.token(), host)
        trust(cluster, "k8s", kubernetes.url, authority)
        refused("503.*--issuer-token-file", log_in, cluster, kubernetes.token(), host)
        file.write_text("renewed\r\n")
        log_in(cluster, kubernetes.token(), host)
        assert issuer.requests == []
        trust(cluster, "path", f"{kubernetes.url}/path", authority)
        refused("503", log_in, cluster, kubernetes.token(iss=f"{kubernetes.url}/path"), host)
        assert {bearer for path, bearer in kubernetes.requests if path.startswith("/path")} == {None}
    replies = {
        "302": (302, {"Location": issuer.url + DISCOVERY}, {}),
        "larger": (200, {}, "x" * 140_000),
        "alias": (200, {}, issuer.discovery),
    }
    for cause, reply in replies.items():
        issuer.overrides[f"/{cause}{DISCOVERY}"] = reply
        trust(cluster, "broken", f"{issuer.url}/{cause}")
        refused(f"503.* {cause}", log_in, cluster, issuer.token(iss=f"{issuer.url}/{cause}"), host)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        trust(cluster, "silent", url)
        refused("503.*timed out", log_in, cluster, issuer.token(iss=url), host)


def test_simultaneous_logins_with_a_new_key(cluster: Cluster, issuer: Issuer, checks: Any) -> None:
    checks.keep_data()
    trust(cluster, "many", issuer.url)
    log_in(cluster, issuer.token())
    issuer.rotate()
    jwt = issuer.token()
    clients = [cluster.client(user=None) for _ in range(CLIENTS)]
    with ThreadPoolExecutor(HANDSHAKES) as pool:
        list(pool.map(lambda client: client.get("/livez"), clients))
    barrier = threading.Barrier(CLIENTS + 1, timeout=60)

    def run(number: int) -> str:
        barrier.wait()
        return clients[number].post("/auth/jwt", {"jwt": jwt}).json()["token"]

    with ThreadPoolExecutor(CLIENTS) as pool:
        results = pool.map(run, range(CLIENTS))
        barrier.wait()
        start = time.monotonic()
        tokens = set(results)
    seconds = time.monotonic() - start
    print(f"{CLIENTS} logins took {seconds:.1f} s")
    assert len(tokens) == CLIENTS
    assert seconds < 30
    assert issuer.requests.count((DISCOVERY, None)) <= 3
    cluster.client(token=tokens.pop()).put(f"/ns/{SHARDED}/kv/many", b"1")


@pytest.mark.cluster(shards=0, voters=1, hosts=0, backups=False)
def test_backup_has_the_settings_and_keys(cluster: Cluster, issuer: Issuer, tmp_path: Path) -> None:
    node = cluster.voters[0]
    trust(cluster, "saved", issuer.url)
    log_in(cluster, issuer.token())
    command(cluster, "backup", f"{tmp_path}/backup")
    issuer.is_down = True
    cluster.kill(node)
    shutil.rmtree(node.data_directory)
    cluster.parley("restore", f"{tmp_path}/backup", f"--name={node.name}", f"--data-dir={node.data_directory}")
    cluster.start_nodes(node)
    assert log_in(cluster, issuer.token())["user"] == USER
