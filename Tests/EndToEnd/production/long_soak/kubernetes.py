"""A real kube-apiserver that stores its objects through the voters' etcd ports."""

import secrets
from http import HTTPStatus

from fixture import programs
from fixture.client import LOOPBACK, Client, StatusError
from workloads.processes import running

from .cluster import DEFAULT
from .load import Load

PORT = 6443
INTERVAL_SECONDS = 2
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
STORED_PREFIX = "/registry/configmaps/default/"


class Kubernetes(Load):
    def __init__(self, cluster, cleanup):
        super().__init__("objects of kube-apiserver", INTERVAL_SECONDS)
        token = secrets.token_hex(16)
        token_file = cluster.directory / "kubernetes-tokens.csv"
        token_file.write_text(f"{token},admin,1,system:masters\n")
        signing_key = cluster.directory / "kubernetes.key"
        programs.run("openssl", "genrsa", "-out", signing_key, "2048")
        options = {
            "etcd-servers": ",".join(cluster.url(voter, "etcd") for voter in cluster.voters),
            "etcd-cafile": cluster.ca,
            "etcd-certfile": cluster.client_certificate,
            "etcd-keyfile": cluster.client_key,
            # Nothing else compacts the history of a store with an etcd port.
            "etcd-compaction-interval": "30s",
            "bind-address": LOOPBACK,
            "advertise-address": LOOPBACK,
            "secure-port": PORT,
            "tls-cert-file": cluster.certificates / "n1.crt",
            "tls-private-key-file": cluster.certificates / "n1.key",
            "token-auth-file": token_file,
            "authorization-mode": "RBAC",
            "endpoint-reconciler-type": "none",
            "service-cluster-ip-range": "192.0.2.0/24",
            "service-account-issuer": f"https://{LOOPBACK}:{PORT}",
            "service-account-key-file": signing_key,
            "service-account-signing-key-file": signing_key,
        }
        command = ["kube-apiserver", *(f"--{name}={value}" for name, value in options.items())]
        cleanup.enter_context(running(command, cluster.directory / "kube-apiserver.log"))
        self._client = Client(PORT, cluster.tls_context(), token)
        self._store = cleanup.enter_context(cluster.library_client(DEFAULT, 0))

    def step(self, number):
        try:
            self._client.get("/readyz")
            self._client.post(CONFIG_MAPS, {"metadata": {"name": f"map-{number}"}})
        except StatusError as error:
            # A conflict means that an earlier attempt was applied.
            if error.status != HTTPStatus.CONFLICT:
                raise
        except Exception:
            self._client.close()
            raise

    def lost_data(self):
        """The API server lists from a cache that a watch fills, so the store is read too."""
        listed = {item["metadata"]["name"] for item in self._client.get(CONFIG_MAPS).json()["items"]}
        stored = {item.key.removeprefix(STORED_PREFIX) for item in self._store.items(STORED_PREFIX)}
        created = {f"map-{number}" for number in range(self.steps)}
        yield from (f"{name} is not in the store" for name in created - stored)
        yield from (f"{name} is not in the API server's list" for name in created - listed)
