"""What real identity providers need: UserInfo, client secrets, a proxy, SPIFFE, and the checks of OIDC and RFC 9207."""

import base64
import json
import select
import socket
import ssl
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
from fixture import programs
from fixture.client import LOOPBACK, StatusError
from fixture.cluster import ADMIN, USER, Cluster
from fixture.issuer import AUDIENCE, Issuer, openssl
from fixture.waiting import wait_until

pytestmark = pytest.mark.cluster(shards=0, hosts=0, voters=1, backups=False)
CLIENT = "urn:console"
SECRET = "s3cret: +/%&=~"
PROFILE = {"sub": "1", "email": "ann@example.com", "groups": ["developers"]}


@pytest.fixture
def issuer(cluster: Cluster) -> Iterator[Issuer]:
    admin = cluster.client(user=ADMIN)
    # An earlier test may have used this cluster.
    if admin.get("/auth/issuers").json()["items"]:
        admin.delete("/auth/issuers/idp")
    with Issuer() as started:
        yield started


def command(cluster: Cluster, *arguments: str) -> str:
    return cluster.parley(*arguments, f"--endpoints={cluster.url(cluster.voters[0])}")


def set_issuer(cluster: Cluster, url: str, *options: str) -> str:
    return command(cluster, "issuer", "set", "idp", f"--url={url}", f"--audience={AUDIENCE}", *options)


def offer(cluster: Cluster, issuer: Issuer, *options: str) -> None:
    set_issuer(cluster, issuer.url, f"--client-id={CLIENT}", *options)
    command(cluster, "binding", "set", "staff", "--issuer=idp", "--user-claim=email", f"--group=developers={USER}")
    admin = cluster.client(user=ADMIN)
    wait_until("the provider is offered", lambda: admin.get("/auth/sso").json()["items"])


def sign_on(cluster: Cluster, issuer: Issuer, **fields: str) -> dict[str, Any]:
    return cluster.client(user=None).post("/auth/sso", issuer.sign_on("idp", CLIENT) | fields).json()


def exchange(cluster: Cluster, jwt: str) -> dict[str, Any]:
    return cluster.client(user=None).post("/auth/jwt", {"jwt": jwt}).json()


def refusal(pattern: str) -> Any:
    return pytest.raises(StatusError, match=f"status {pattern}")


def secret_option(directory: Path) -> str:
    (directory / "secret").write_bytes(f"\ufeff{SECRET}\r\n".encode())
    return f"--client-secret-file={directory}/secret"


def test_claims_come_from_user_info(cluster: Cluster, issuer: Issuer) -> None:
    issuer.discovery["userinfo_endpoint"] = f"{issuer.url}/userinfo"
    issuer.person = {"sub": "1"}
    offer(cluster, issuer)
    signed = issuer.token(aud=CLIENT, **PROFILE)
    for issuer.user_info in (PROFILE, signed.encode()):
        assert sign_on(cluster, issuer)["user"] == PROFILE["email"]
    responses = {
        "subject": PROFILE | {"sub": "2"},
        "UserInfo.*sub": {"email": PROFILE["email"], "groups": PROFILE["groups"]},
        "email_verified": PROFILE | {"email_verified": False},
        "neither": b"<html>",
        "audience": issuer.token(aud="other", **PROFILE).encode(),
        "UserInfo.*iss": issuer.token(aud=CLIENT, iss="https://other.test", **PROFILE).encode(),
        "signature": f"{signed.rpartition('.')[0]}.{issuer.token().rpartition('.')[2]}".encode(),
    }
    for cause, issuer.user_info in responses.items():
        with refusal(f"401.*{cause}"):
            sign_on(cluster, issuer)
    issuer.person = PROFILE | {"email_verified": True}
    issuer.user_info = PROFILE | {"email": "bob@example.com"}
    assert sign_on(cluster, issuer)["user"] == PROFILE["email"]
    issuer.user_info = PROFILE | {"email_verified": False}
    with refusal("401.*email_verified"):
        sign_on(cluster, issuer)


def test_failing_user_info_is_no_missing_claim(cluster: Cluster, issuer: Issuer) -> None:
    cluster.declare_fault()
    issuer.discovery["userinfo_endpoint"] = f"{issuer.url}/userinfo"
    issuer.overrides["/userinfo"] = (500, {}, {})
    offer(cluster, issuer)
    ann = cluster.client(token=sign_on(cluster, issuer)["token"])
    del issuer.person["groups"]
    with refusal("503.*/userinfo responded with status 500"):
        sign_on(cluster, issuer)
    assert ann.get("/auth/whoami").json()["roles"] == [USER]
    admin = cluster.client(user=ADMIN)
    wait_until("the doctor reports it", lambda: b"/userinfo" in admin.get("/doctor").body)


@pytest.mark.parametrize("methods", [None, ["client_secret_post"], ["client_secret_post", "client_secret_basic"]])
def test_client_secret_is_sent_as_discovery_says(cluster: Cluster, issuer: Issuer, tmp_path: Path, methods: Any) -> None:
    if methods:
        issuer.discovery["token_endpoint_auth_methods_supported"] = methods
    issuer.client_secret = SECRET
    offer(cluster, issuer)
    with refusal("401.*invalid_client; it may need a client secret"):
        sign_on(cluster, issuer)
    offer(cluster, issuer, secret_option(tmp_path))
    assert sign_on(cluster, issuer)["user"] == PROFILE["email"]


def test_client_secret_is_write_only(cluster: Cluster, issuer: Issuer, tmp_path: Path) -> None:
    admin = cluster.client(user=ADMIN)
    path = "/auth/issuers/idp"
    settings = {"url": issuer.url, "audience": AUDIENCE, "client_id": CLIENT}
    admin.put(path, settings | {"client_secret": "another"})
    tag = admin.get(path).headers["ETag"]
    issuer.client_secret = SECRET
    shown = [set_issuer(cluster, issuer.url, f"--client-id={CLIENT}", secret_option(tmp_path))]
    assert admin.get(path).headers["ETag"] == tag
    offer(cluster, issuer, "--scope=email")
    admin.put(path, admin.get(path).json())
    for change in ({"url": f"{issuer.url}/other", "aliases": [issuer.url]}, {"client_id": "other"}):
        with refusal("422.*client_secret.*given again"):
            admin.put(path, settings | change)
    assert sign_on(cluster, issuer)["user"] == PROFILE["email"]
    assert admin.get(path).json()["has_client_secret"]
    targets = (path, "/auth/issuers", "/auth/sso", "/audit", "/doctor", "/raft/log")
    shown += [admin.get(target).body.decode() for target in targets]
    shown += [command(cluster, "export-settings"), cluster.voters[0].log_file.read_text()]
    forms = ("s3cret", str(list(b"s3cret"))[1:-1])
    assert [text for text in shown if any(form in text for form in forms)] == []
    offer(cluster, issuer, "--no-client-secret")
    assert not admin.get(path).json()["has_client_secret"]
    with refusal("401.*invalid_client"):
        sign_on(cluster, issuer)


def test_command_line_with_a_provider_like_google(cluster: Cluster, issuer: Issuer, tmp_path: Path) -> None:
    issuer.discovery |= {
        "userinfo_endpoint": f"{issuer.url}/userinfo",
        "token_endpoint_auth_methods_supported": ["client_secret_post", "client_secret_basic"],
        "authorization_response_iss_parameter_supported": True,
    }
    issuer.client_secret = SECRET
    issuer.person = issuer.user_info = {"sub": "1", "azp": CLIENT, "email": "ann@example.com", "hd": "example.com"}
    offer(cluster, issuer, secret_option(tmp_path))
    group = f"--group=example.com={USER}"
    command(cluster, "binding", "set", "staff", "--issuer=idp", "--user-claim=email", "--groups-claim=hd", group)

    def log_in() -> str:
        with socket.create_server((LOOPBACK, 0)) as listener:
            port = listener.getsockname()[1]
        variables = {
            "BROWSER": "curl -sL --noproxy * -m 30 -o /dev/null",
            "XDG_CONFIG_HOME": str(tmp_path),
            "PARLEY_CA": f"{cluster.certificates}/ca.crt",
            "PARLEY_ENDPOINTS": cluster.url(cluster.voters[0]),
        }
        return programs.run(cluster.binary, "login", "--sso", f"--redirect-port={port}", **variables).strip()

    for cause, issuer.redirect_fields in {"is missing": {}, "is another one": {"iss": "https://other.test"}}.items():
        with pytest.raises(ChildProcessError, match=f"iss {cause}"):
            log_in()
    assert [path for path, _ in issuer.requests if path == "/token"] == []
    issuer.redirect_fields = {"iss": issuer.url}
    assert cluster.client(token=log_in()).get("/auth/whoami").json()["roles"] == [USER]


def test_sign_on_is_for_this_client_and_issuer(cluster: Cluster, issuer: Issuer) -> None:
    offer(cluster, issuer)
    with refusal("401.*iss is another one"):
        sign_on(cluster, issuer, returned_issuer="https://other.test")
    cases = [
        ("besides", {"aud": [CLIENT, "other"]}),
        ("besides", {"aud": [CLIENT, "other"], "azp": CLIENT}),
        ("azp", {"azp": "other"}),
        ("not the client", {"aud": AUDIENCE}),
    ]
    for cause, claims in cases:
        issuer.person = PROFILE | claims
        with refusal(f"401.*{cause}"):
            sign_on(cluster, issuer)
    issuer.person = PROFILE | {"aud": [AUDIENCE, CLIENT], "azp": CLIENT}
    assert sign_on(cluster, issuer, returned_issuer=issuer.url)["user"] == PROFILE["email"]


@pytest.mark.parametrize("keys", [[], None, [{"kty": "RSA", "n": "AQAB", "e": "AQAB"}]])
def test_key_set_without_a_usable_key_withdraws_the_last(cluster: Cluster, issuer: Issuer, keys: Any) -> None:
    cluster.declare_fault()
    offer(cluster, issuer)
    old = issuer.token(**PROFILE)
    issuer.rotate()
    unknown = issuer.token(**PROFILE)
    issuer.overrides["/keys"] = (200, {}, {"error": "maintenance"})
    with refusal("503"):
        exchange(cluster, unknown)
    assert exchange(cluster, old)["user"] == PROFILE["email"]
    issuer.overrides["/keys"] = (200, {}, {"keys": keys})
    for jwt in (unknown, old):
        with refusal("401.*signature"):
            exchange(cluster, jwt)
    admin = cluster.client(user=ADMIN)
    wait_until("the doctor reports it", lambda: b"the keys at" in admin.get("/doctor").body)


def test_spiffe(cluster: Cluster, issuer: Issuer, tmp_path: Path) -> None:
    domain = "spiffe://example.org"
    authority = issuer.token(iss=None, sub=f"{domain}/app")
    issuer.rotate()
    issuer.keys[0]["use"], issuer.keys[1]["use"] = "x509-svid", "jwt-svid"
    (tmp_path / "bundle").write_text(json.dumps({"keys": issuer.keys, "spiffe_sequence": 1}))
    with pytest.raises(ChildProcessError, match="needs keys"):
        set_issuer(cluster, domain)
    for settings in ([domain, f"--keys={tmp_path}/bundle"], [issuer.url, f"--alias={domain}"]):
        set_issuer(cluster, *settings)
        command(cluster, "binding", "set", "app", "--issuer=idp", f"--claim=sub={domain}/app", f"--user={USER}")
        assert exchange(cluster, issuer.token(iss=None, sub=f"{domain}/app"))["user"] == USER
        tokens = [
            ("signature", authority),
            ("trust domain", issuer.token(iss=None, sub=f"{domain}.test/app")),
            ("iss", issuer.token(iss="https://other.test", sub=f"{domain}/app")),
            ("iss", issuer.token(iss=None)),
        ]
        for cause, jwt in tokens:
            with refusal(f"401.*{cause}.* issuer"):
                exchange(cluster, jwt)


class Tunnel(BaseHTTPRequestHandler):
    """A proxy for which every host is this machine."""

    def do_CONNECT(self) -> None:
        self.server.targets.append((self.path, self.headers["Proxy-Authorization"]))
        with socket.create_connection((LOOPBACK, int(self.path.rpartition(":")[2]))) as server:
            self.send_response_only(200)
            self.end_headers()
            other = {server: self.connection, self.connection: server}
            while (ready := select.select(other, [], [], 10)[0]) and (data := ready[0].recv(65536)):
                other[ready[0]].sendall(data)


def test_proxy(cluster: Cluster, tmp_path: Path) -> None:
    key, certificate = tmp_path / "key", tmp_path / "certificate"
    names = f"subjectAltName=DNS:idp.test,IP:{LOOPBACK}"
    openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=idp", "-addext", names, "-keyout", key, "-out", certificate)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    with ThreadingHTTPServer((LOOPBACK, 0), Tunnel) as proxy, Issuer(tls) as issuer:
        proxy.targets = []
        threading.Thread(target=proxy.serve_forever, args=(0.05,), daemon=True).start()
        direct, issuer.url = issuer.url, issuer.url.replace(LOOPBACK, "idp.test")
        issuer.discovery = {name: url.replace(direct, issuer.url) for name, url in issuer.discovery.items()}
        issuer.client_secret = SECRET
        cluster.set_variables(PARLEY_ISSUER_PROXY=f"http://ann:p%40ss@{LOOPBACK}:{proxy.server_port}", no_proxy="*")
        cluster.extra_options.append(f"--issuer-no-proxy=other.test,{LOOPBACK}")
        cluster.kill(cluster.voters[0])
        cluster.start_nodes(cluster.voters[0])
        offer(cluster, issuer, f"--issuer-ca={certificate}", secret_option(tmp_path))
        assert sign_on(cluster, issuer)["user"] == PROFILE["email"]
        assert set(proxy.targets) == {(issuer.url.removeprefix("https://"), f"Basic {base64.b64encode(b'ann:p@ss').decode()}")}
        proxy.targets.clear()
        issuer.discovery["jwks_uri"] = f"{direct}/keys"
        set_issuer(cluster, direct, f"--issuer-ca={certificate}", f"--alias={issuer.url}")
        assert exchange(cluster, issuer.token(**PROFILE))["user"] == PROFILE["email"]
        assert proxy.targets == []
        proxy.shutdown()


@pytest.mark.parametrize(
    ("option", "cause"),
    [
        (f"--issuer-proxy={LOOPBACK}:3128", "must have the form"),
        (f"--issuer-proxy=http://ann:pass@{LOOPBACK}:3128", "in PARLEY_ISSUER_PROXY"),
        ("--issuer-no-proxy=other.test", "needs --issuer-proxy"),
    ],
)
def test_wrong_proxy_stops_the_start(cluster: Cluster, tmp_path: Path, option: str, cause: str) -> None:
    with pytest.raises(ChildProcessError, match=f"exited with 2.*{cause}"):
        programs.run(cluster.binary, "serve", "--name=other", f"--data-dir={tmp_path}", option)
