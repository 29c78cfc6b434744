"""A fleet of pods logs in with the tokens of a real kube-apiserver."""

import itertools
import json
import os
import random
import secrets
import ssl
import threading
import time
from contextlib import ExitStack, closing
from http.client import HTTPException

import pytest
from fixture import programs
from fixture.client import Client, StatusError
from fixture.cluster import ADMIN, SHARDED
from fixture.waiting import wait_until
from processes import connection, running

CLIENTS = int(os.environ.get("CLIENTS", "1000"))
# Real `parley lock` processes beside them. A thousand would leave the nodes no CPU time.
COMMANDS = 3
LOGIN_SECONDS = 30
TOKEN_SECONDS = 45
LOCK_SECONDS = 45
API_PORT = 6443
API_URL = f"https://127.0.0.1:{API_PORT}"
ETCD = "127.0.0.1:2379"
ACCOUNTS = "/api/v1/namespaces/default/serviceaccounts"


class APIServer:
    def __init__(self, cluster, directory, cleanup):
        self._certificates = cluster.certificates
        self._directory = directory
        self._process = cleanup.enter_context(ExitStack())
        self._keys = []
        token = secrets.token_hex(16)
        (directory / "tokens.csv").write_text(f"{token},admin,1,system:masters\n")
        tls = ssl.create_default_context(cafile=cluster.certificates / "ca.crt")
        self.client = cleanup.enter_context(closing(Client(API_PORT, tls, token)))
        store = ["--name=store", "--listen=127.0.0.1:2380", f"--listen-etcd={ETCD}", f"--data-dir={directory}/store"]
        cleanup.enter_context(running([cluster.binary, "serve", *store], directory / "store.log"))

    def start_with_new_key(self):
        self.stop()
        self._keys.append(self._directory / f"{len(self._keys)}.key")
        programs.run("openssl", "genrsa", "-out", self._keys[-1], "2048")
        command = [
            f"{os.environ['KUBERNETES']}/kube-apiserver",
            f"--etcd-servers=http://{ETCD}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            f"--secure-port={API_PORT}",
            "--endpoint-reconciler-type=none",
            "--service-cluster-ip-range=192.0.2.0/24",
            "--authorization-mode=RBAC",
            f"--token-auth-file={self._directory}/tokens.csv",
            f"--tls-cert-file={self._certificates}/n1.crt",
            f"--tls-private-key-file={self._certificates}/n1.key",
            f"--service-account-issuer={API_URL}",
            f"--service-account-signing-key-file={self._keys[-1]}",
            *(f"--service-account-key-file={key}" for key in self._keys),
        ]
        self._process.enter_context(running(command, self._directory / "apiserver.log"))
        wait_until("the API server is ready", lambda: self.client.is_available("/readyz"), 180)

    def stop(self):
        self.client.close()
        self._process.close()

    def publish_keys(self):
        binding = {
            "metadata": {"name": "public-keys"},
            "roleRef": {"kind": "ClusterRole", "name": "system:service-account-issuer-discovery"},
            "subjects": [{"kind": "Group", "name": "system:unauthenticated"}],
        }
        self.client.post("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding)

    def issue(self):
        return self.client.post(f"{ACCOUNTS}/app/token", {"spec": {"audiences": ["parley"]}}).json()["status"]["token"]


class Pod(threading.Thread):
    """Holds a lock with the libraries' refresh schedule, on one connection. Unlike them, it fails on any 401."""

    def __init__(self, client, number, begin, end):
        super().__init__(daemon=True)
        self.jwt = None
        self.login_times = []
        self.fence = None
        self.failure = None
        self.retries = 0
        self._client = client
        self._path = f"/ns/{SHARDED}/locks/pod{number}"
        self._begin = begin
        self._end = end
        self._headers = {}
        self._refresh_at = 0

    def run(self):
        self._begin.wait()
        try:
            self._log_in()
            self.fence = self._post(f"{self._path}/acquire?ttl={LOCK_SECONDS}s", key=self.name)["token"]
            while not self._end.is_set():
                self._end.wait(min(LOCK_SECONDS / 3, self._refresh_at - time.monotonic()))
                if time.monotonic() >= self._refresh_at:
                    self._log_in()
                self._post(f"{self._path}/renew?token={self.fence}")
        except (StatusError, OSError, HTTPException) as error:
            self.failure = error

    def _log_in(self):
        started = time.monotonic()
        self._headers = {}
        login = self._post("/auth/jwt", {"jwt": self.jwt})
        self._headers = {"Authorization": f"Bearer {login['token']}"}
        self._refresh_at = time.monotonic() + login["ttl_ms"] / 1000 * random.uniform(0.6, 0.7)
        self.login_times.append(started)

    def _post(self, path, body=None, key=None):
        headers = self._headers | ({"Idempotency-Key": key} if key else {})
        deadline = time.monotonic() + LOGIN_SECONDS
        while True:
            try:
                return json.load(self._client.stream("POST", path, body, headers))
            except (StatusError, OSError) as error:
                if getattr(error, "status", None) not in (None, 429, 503, 504) or time.monotonic() > deadline:
                    raise
                if isinstance(error, OSError):
                    self._client.close()
            self.retries += 1
            time.sleep(random.uniform(0.5, 1))


@pytest.fixture
def kubernetes(cluster, tmp_path):
    with ExitStack() as cleanup:
        server = APIServer(cluster, tmp_path, cleanup)
        server.start_with_new_key()
        server.publish_keys()
        server.client.post(ACCOUNTS, {"metadata": {"name": "app"}})
        yield server


def trust_kubernetes(cluster):
    admin = cluster.client(user=ADMIN)
    admin.put("/auth/roles/pods", {"grants": [{"resource": f"{SHARDED}/locks", "actions": ["acquire"]}]})
    admin.put("/auth/users/pods", {"roles": ["pods"]})
    ca = (cluster.certificates / "ca.crt").read_text()
    admin.put("/auth/issuers/k8s", {"url": API_URL, "audience": "parley", "ca": ca})
    claims = {"sub": "system:serviceaccount:default:app"}
    admin.put("/auth/bindings/pods", {"issuer": "k8s", "claims": claims, "user": "pods", "ttl": f"{TOKEN_SECONDS}s"})


def test_locks_survive_refreshes_a_key_rotation_and_an_outage(cluster, checks, kubernetes, tmp_path):
    checks.keep_data()
    trust_kubernetes(cluster)
    begin = threading.Event()
    end = threading.Event()
    nodes = itertools.cycle(cluster.nodes)
    pods = [Pod(cluster.client(next(nodes), user=None), number, begin, end) for number in range(CLIENTS)]
    identity = tmp_path / "identity"
    log = tmp_path / "commands.log"
    commands = []

    def issue_tokens():
        identity.write_text(kubernetes.issue())
        for pod in pods:
            pod.jwt = kubernetes.issue()

    def wait_for_all(description, condition, seconds=2 * TOKEN_SECONDS):
        def holds():
            failures = [pod.failure for pod in pods if pod.failure]
            assert not failures, f"{len(failures)} clients failed before they {description}: {failures[0]!r}"
            assert all(command.poll() is None for command in commands), log.read_text()
            return all(map(condition, pods))

        started = time.monotonic()
        wait_until(f"all clients {description}", holds, seconds)
        assert holds()
        retries = sum(pod.retries for pod in pods)
        print(f"{CLIENTS} clients {description} in {time.monotonic() - started:.1f} s; {retries} retries so far")

    def wait_for_refresh(circumstance):
        since = time.monotonic()
        wait_for_all(f"refreshed {circumstance}", lambda pod: pod.login_times[-1] > since)

    issue_tokens()
    with ExitStack() as cleanup:
        cleanup.callback(end.set)
        for pod in pods:
            pod.start()
        for number in range(COMMANDS):
            options = [f"--ns={SHARDED}", f"--identity-file={identity}", f"--ttl={LOCK_SECONDS}s"]
            command = [cluster.binary, "lock", f"command{number}", *options, "--", "sh", "-c", "echo HELD; sleep 900"]
            commands.append(cleanup.enter_context(running(command, log, **connection(cluster))))
        begin.set()
        wait_for_all("logged in", lambda pod: pod.login_times, LOGIN_SECONDS)
        wait_for_all("took their locks", lambda pod: pod.fence)
        wait_for_refresh("with the first key")
        assert log.read_text().count("HELD") == COMMANDS
        cluster.declare_fault()
        kubernetes.start_with_new_key()
        issue_tokens()
        wait_for_refresh("with the second key")
        kubernetes.stop()
        wait_for_refresh("without the issuer")
        end.set()
        wait_for_all("confirmed their fencing tokens", lambda pod: not pod.is_alive())
