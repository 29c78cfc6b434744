"""Logins of the command line, and calls that outlive their token."""

import json
import socket
import subprocess
import time
from contextlib import ExitStack
from urllib.parse import parse_qsl, urlsplit

import pytest
from fixture import programs
from fixture.client import Client, lines
from fixture.cluster import ADMIN, SHARDED
from fixture.issuer import AUDIENCE, Issuer
from fixture.waiting import TIMEOUT_SECONDS, wait_until
from processes import connection, running

pytestmark = pytest.mark.cluster(hosts=1, shards=4)
TOKEN_SECONDS = 5
JOB = {"issuer": "test", "claims": {"sub": "app"}, "user": "job"}
REDIRECT_PORT = 8250


@pytest.fixture
def issuer(cluster):
    with Issuer() as issuer:
        admin = cluster.client(user=ADMIN)
        grants = [{"resource": name, "actions": ["acquire"]} for name in ("locks", f"{SHARDED}/locks")]
        admin.put("/auth/roles/job", {"grants": grants})
        admin.put("/auth/users/job", {"roles": ["job", "app"]})
        admin.put("/auth/issuers/test", {"url": issuer.url, "audience": AUDIENCE, "client_id": "cli"})
        admin.put("/auth/bindings/job", JOB)
        admin.put("/auth/bindings/people", {"issuer": "test", "user_claim": "email", "groups": {"developers": ["app"]}})
        yield issuer
        if cluster.voters[0].is_running:
            cluster.client(user=ADMIN).delete("/auth/issuers/test")


@pytest.fixture
def short_tokens(cluster, issuer):
    cluster.client(user=ADMIN).put("/auth/bindings/job", JOB | {"ttl": f"{TOKEN_SECONDS}s"})


@pytest.fixture
def identity(issuer, tmp_path):
    file = tmp_path / "identity"
    file.write_text(issuer.token())
    return file


@pytest.fixture
def parley(cluster, tmp_path):
    settings = connection(cluster) | {"XDG_CONFIG_HOME": str(tmp_path)}
    return lambda *arguments, **variables: programs.run(cluster.binary, *arguments, **settings | variables)


def test_identity_files(cluster, parley, issuer, identity):
    token = parley("login", f"--identity-file={identity}", PARLEY_NS=SHARDED).strip()
    assert json.loads(parley("auth", PARLEY_AUTH_TOKEN=token))["user"] == "job"
    script = 'cat "$1" | "$0" lock piped --identity-file /dev/stdin -- "$0" auth'
    assert '"job"' in programs.run("sh", "-c", script, cluster.binary, identity, **connection(cluster))
    with pytest.raises(ChildProcessError, match=r"exited with 1: .*binding"):
        parley("get", "app/a", PARLEY_IDENTITY_FILE=identity, PARLEY_BINDING="absent")
    for text, cause in ((issuer.token(aud="other"), "audience"), ("", "one JWT"), ("x" * 16385, "16 KiB")):
        identity.write_text(text)
        with pytest.raises(ChildProcessError, match=f"exited with 1: .*{cause}"):
            parley("get", "app/a", PARLEY_IDENTITY_FILE=identity)


def test_context_stores_a_login(cluster, parley, identity):
    parley("context", "create", "a", f"--endpoints={cluster.url(cluster.nodes[0])}", f"--ca={cluster.certificates}/ca.crt")
    parley("context", "use", "a")
    assert parley("login", PARLEY_IDENTITY_FILE=identity, PARLEY_ENDPOINTS="") == ""
    assert json.loads(parley("auth", "--context=a"))["user"] == "job"


@pytest.mark.usefixtures("short_tokens")
def test_children_and_waits_outlive_tokens(cluster, parley, identity, tmp_path):
    options = [f"--ns={SHARDED}", f"--identity-file={identity}"]
    script = f'echo HELD; sleep {3 * TOKEN_SECONDS}; "$0" put child written'
    log = tmp_path / "log"
    command = [cluster.binary, "lock", "long", *options, "--", "sh", "-c", script, cluster.binary]
    with running(command, log, **connection(cluster)) as holder:
        wait_until("the lock is held", lambda: "HELD" in log.read_text())
        assert int(parley("lock", "acquire", "long", "--wait=50s", "--ttl=1s", *options))
        assert holder.wait(TIMEOUT_SECONDS) == 0, log.read_text()
    assert parley("get", "child", *options).strip() == "written"


@pytest.mark.parametrize("scope", ["", f"/ns/{SHARDED}"])
@pytest.mark.usefixtures("short_tokens")
def test_hold_continues_with_the_next_token(cluster, issuer, scope):
    def hold(method, path):
        client = cluster.client(cluster.hosts[0], user=None)
        token = client.post("/auth/jwt", {"jwt": issuer.token()}).json()["token"]
        return client, client.stream(method, path, headers={"Authorization": f"Bearer {token}"})

    def is_held():
        return admin.get(f"{scope}/locks/held").json()["held"]

    admin = cluster.client(user=ADMIN)
    _, stream = hold("POST", f"{scope}/locks/held/acquire?hold&on_disconnect=revoke&ttl=5m")
    first, *_, last = lines(stream)
    assert b"unauthenticated" in last
    time.sleep(1)  # A release would follow the end of the stream.
    assert is_held()
    shard = f"/ns/{stream.headers['Parley-Shard']}" if scope else ""
    client, stream = hold("GET", f"{shard}/leases/{json.loads(first)['lease']}/hold?on_disconnect=revoke")
    next(lines(stream))
    client.close()
    wait_until("the disconnection releases the lock", lambda: not is_held())


@pytest.mark.parametrize(("namespace", "scope"), [("default", ""), (SHARDED, f"/ns/{SHARDED}")])
def test_waiters_keep_their_position_until_killed(cluster, identity, tmp_path, namespace, scope):
    def queue():
        return [waiter["owner"] for waiter in admin.get(path).json()["queue"]]

    def start(owner, binding, node):
        command = [cluster.binary, "lock", "acquire", "fair", "--wait=50s", "--ttl=1s", f"--owner={owner}", f"--ns={namespace}"]
        variables = {"PARLEY_IDENTITY_FILE": str(identity), "PARLEY_BINDING": binding, "PARLEY_ENDPOINTS": cluster.url(node)}
        process = stack.enter_context(running(command, tmp_path / owner, **connection(cluster) | variables))
        wait_until(f"{owner} waits", lambda: owner in queue())
        return process

    admin = cluster.client(user=ADMIN)
    admin.put("/auth/bindings/short", JOB | {"ttl": "2s"})
    path = f"{scope}/locks/fair"
    token = admin.post(f"{path}/acquire?ttl=1m").json()["token"]
    with ExitStack() as stack:
        # One of the nodes has no replica of the shard, and relays.
        waiters = {node.name: start(node.name, "short", node) for node in cluster.nodes}
        waiters["last"] = start("last", "job", cluster.nodes[0])
        time.sleep(4.5)
        assert queue() == list(waiters)
        first, second, *others = waiters.values()
        second.kill()
        wait_until("the killed waiter has left", lambda: len(queue()) == len(waiters) - 1)
        admin.post(f"{path}/release?token={token}")
        assert all(waiter.wait(TIMEOUT_SECONDS) == 0 for waiter in (first, *others))


@pytest.mark.parametrize("namespace", ["default", SHARDED])
def test_revocation_ends_a_waiter_whose_token_has_expired(cluster, identity, tmp_path, namespace):
    admin = cluster.client(user=ADMIN)
    admin.put("/auth/bindings/revoked", JOB | {"ttl": "2s"})
    path = f"/ns/{namespace}/locks/revoked"
    admin.post(f"{path}/acquire?ttl=2m")
    command = [cluster.binary, "lock", "acquire", "revoked", "--wait=2m", f"--ns={namespace}", f"--identity-file={identity}"]
    with running(command, tmp_path / "log", **connection(cluster), PARLEY_BINDING="revoked") as waiter:
        wait_until("it waits", lambda: admin.get(path).json()["queue"])
        time.sleep(3)
        admin.delete("/auth/bindings/revoked")
        assert waiter.wait(TIMEOUT_SECONDS) == 1
    wait_until("it has left the queue", lambda: not admin.get(path).json()["queue"])


def test_idle_watch_refreshes_silently(cluster, parley, identity, tmp_path):
    cluster.client(user=ADMIN).put("/auth/bindings/job", JOB | {"ttl": "2s"})
    log = tmp_path / "log"
    with running([cluster.binary, "watch", "app/idle", f"--identity-file={identity}"], log, **connection(cluster)):
        time.sleep(7)
        parley("put", "app/idle", "woken", PARLEY_IDENTITY_FILE=identity)
        wait_until("the change arrives", lambda: "woken" in log.read_text())
    assert "reconnect" not in log.read_text()


def test_identity_applies_bindings_but_no_new_issuer(cluster, parley, issuer, identity, tmp_path):
    cluster.client(user=ADMIN).put("/auth/users/job", {"roles": ["admin"]})
    same = {"url": issuer.url, "audience": AUDIENCE, "client_id": "cli"}
    file = tmp_path / "settings.json"
    file.write_text(json.dumps({"issuers": {"test": same}, "bindings": {"new": JOB | {"claims": {"sub": "new"}}}}))
    assert "new" in parley("apply", "-f", file, PARLEY_IDENTITY_FILE=identity)
    file.write_text(json.dumps({"issuers": {"own": same}}))
    for command in (("apply", "-f", file), ("auth", "disable")):
        with pytest.raises(ChildProcessError, match="use a local administrator"):
            parley(*command, PARLEY_IDENTITY_FILE=identity)


def test_single_sign_on(parley, issuer):
    token = parley("login", "--sso", BROWSER="curl --noproxy * -L", PARLEY_NS=SHARDED).strip()
    assert json.loads(parley("auth", PARLEY_AUTH_TOKEN=token))["user"] == issuer.person["email"]
    with pytest.raises(ChildProcessError, match=r"127\.0\.0\.1:8251/callback within 1s"):
        parley("login", "--sso", "--wait=1s", "--redirect-port=8251", BROWSER="/absent")
    with pytest.raises(ChildProcessError, match="must be one of test"):
        parley("login", "--sso", "--issuer=other")
    with socket.create_server(("127.0.0.1", REDIRECT_PORT)), pytest.raises(ChildProcessError, match="--redirect-port"):
        parley("login", "--sso", BROWSER="true")


@pytest.mark.parametrize(
    ("query", "cause"), [("code={}&state=other", "state"), ("code={}", "state"), ("error=access_denied", "access_denied")]
)
def test_single_sign_on_refuses_a_wrong_redirect(cluster, issuer, query, cause):
    environment = programs.environment() | connection(cluster) | {"BROWSER": "true"}
    command = [cluster.binary, "login", "--sso", "--wait=30s"]
    with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True) as login:
        url = next(line.strip() for line in login.stderr if line.startswith("http"))
        code = issuer.authorize(dict(parse_qsl(urlsplit(url).query)))
        # A browser's idle connection must not block the redirect.
        with socket.create_connection(("127.0.0.1", REDIRECT_PORT)):
            Client(REDIRECT_PORT, None, None).get("/callback?" + query.format(code))
        assert cause in login.stderr.read()
        assert login.wait() == 1
