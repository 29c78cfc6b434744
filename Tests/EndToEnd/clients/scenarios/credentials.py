"""Credentials that are replaced while a client runs."""

import shutil
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta

from harness import Context, scenario
from nodes import NODES, eventually, same
from production.fixture.issuer import AUDIENCE, Issuer, openssl
from programs import Driver

from .locks import await_waiters
from .tasks import add, reaches

GRANTS = ("watch=kv:app/*", "acquire=locks:app", "acquire=leases", "acquire=tasks:nap", "acquire,write=workers")
TOKEN_SECONDS = 6
CERTIFICATE_SECONDS = 30
CA_SETTINGS = """[ca]
database = {0}/index
new_certs_dir = {0}
certificate = {0}/ca.crt
private_key = {0}/ca.key
rand_serial = yes
default_md = sha256
unique_subject = no
policy = policy
x509_extensions = extensions
[policy]
commonName = supplied
[extensions]
extendedKeyUsage = clientAuth
"""


def start_calls(test: Context, client: Driver) -> Callable[[], None]:
    """Starts each kind of long call. Returns the check that all have survived."""
    cluster = test.cluster
    revision = cluster.call("PUT", "/kv/app/before", 1)["revision"]
    watch = client.start("watch", prefix="app/", **{"from": revision})
    lease = client.start("lease", ttl_ms=15000)
    worker = client.start("work", kind="nap", worker="w", slots=2)
    task = add(test, 600000, timeout_ms=15000)
    holder = client.start("lock", name="app", ttl_ms=15000)
    for call in (watch, lease, worker, holder):
        call.first(1)
    waiters = []
    for count in (1, 2):
        waiters.append(client.start("lock", name="app", ttl_ms=15000))
        await_waiters(test, "/locks/app", count)

    def check() -> None:
        cluster.call("PUT", "/kv/app/after", 1)
        same([event["key"] for event in watch.first(2)], ["app/before", "app/after"])
        assert cluster.call("GET", f"/leases/{lease.events()[0]['lease']}")
        assert cluster.call("GET", f"/locks/app/check?token={holder.events()[0]['token']}")
        same(worker.events(), [{"started": task}])
        reaches(test, add(test, 0), "completed")
        holder.stop()
        waiters[0].first(1)
        same(waiters[1].events(), [])

    return check


@scenario(tls=True)
def identity_file_is_exchanged_and_refreshed(test: Context) -> None:
    cluster = test.cluster
    issuer = test.cleanup.enter_context(Issuer())
    cluster.enable_authentication(*GRANTS)
    cluster.call("PUT", "/auth/issuers/test", {"url": issuer.url, "audience": AUDIENCE})
    binding = {"issuer": "test", "claims": {"sub": "job*"}, "user": "app", "ttl": f"{TOKEN_SECONDS}s"}
    for name in ("other", "chosen"):
        cluster.call("PUT", f"/auth/bindings/{name}", binding)
    file = cluster.directory / "identity"
    settings = {"ca": str(cluster.ca), "identity_file": str(file), "binding": "chosen"}

    def logins(subject: str) -> set[str]:
        tokens = cluster.call("GET", "/auth/tokens?limit=1000")["items"]
        return {token["id"] for token in tokens if token.get("subject") == subject}

    file.write_text(issuer.token(sub="job0", aud="other"))
    test.driver(**settings).start("lease", ttl_ms=5000).fails("unauthenticated")
    file.write_text(issuer.token(sub="job1", padding="x" * 11000))
    client = test.driver(**settings)
    check = start_calls(test, client)

    issuer.rotate()
    renewed = issuer.token(sub="job2")
    file.unlink()
    time.sleep(TOKEN_SECONDS * 0.75)  # Each client's refresh fails at least once.
    file.write_text(f"\ufeff{renewed}\r\n", encoding="utf-8")
    eventually("a login with the new file", lambda: logins("job2"))
    issuer.is_down = True
    time.sleep(2 * TOKEN_SECONDS)
    # Deleting a binding revokes its tokens.
    cluster.call("DELETE", "/auth/bindings/chosen")
    cluster.call("PUT", "/auth/bindings/chosen", binding | {"ttl": "1h"})
    time.sleep(TOKEN_SECONDS)
    check()
    # Some drivers have a client for each of the six calls, but none logs in for each request.
    assert 1 <= len(logins("job2")) <= 6

    lease = client.start("lease", ttl_ms=60000)
    lease.first(1)
    cluster.call("DELETE", "/auth/bindings/chosen")
    lease.fails("lost", "unauthenticated")


@scenario(tls=True)
def renewed_certificates_are_reloaded(test: Context) -> None:
    cluster = test.cluster
    certs = cluster.directory / "certs"
    (certs / "index").touch()
    (certs / "ca.cnf").write_text(CA_SETTINGS.format(certs))

    def issue(seconds: int) -> None:
        end = (datetime.now(UTC) + timedelta(seconds=seconds)).strftime("%y%m%d%H%M%SZ")
        files = ["-keyout", certs / "new.key", "-out", certs / "new.csr"]
        openssl("req", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=app", *files)
        files = ["-config", certs / "ca.cnf", "-in", certs / "new.csr", "-out", certs / "new.crt"]
        openssl("ca", "-batch", "-notext", "-name", "ca", "-enddate", end, *files)
        for suffix in ("key", "crt"):
            (certs / f"new.{suffix}").replace(certs / f"app.{suffix}")

    def restart_nodes() -> None:
        for node in NODES:
            cluster.kill(node)
            cluster.start(node, flags=[f"--tls-client-ca={cluster.ca}"])

    cluster.enable_authentication(*GRANTS)
    restart_nodes()
    issue(CERTIFICATE_SECONDS)
    expiry = time.monotonic() + CERTIFICATE_SECONDS
    client = test.driver(ca=str(cluster.ca), client_cert=f"{certs}/app.crt", client_key=f"{certs}/app.key")
    check = start_calls(test, client)
    issue(3600)

    cluster.command("certs", "next", *(f"--node=n{node}=127.0.0.1" for node in NODES))
    with (certs / "ca.crt").open("a") as authorities:
        authorities.write((cluster.directory / "next/ca.crt").read_text())
    time.sleep(max(0, expiry - time.monotonic()) + 5)
    for file in cluster.directory.glob("next/n?.*"):
        shutil.copy(file, certs)
    restart_nodes()
    check()
