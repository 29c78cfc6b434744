"""The production fixture's cluster, with the namespaces and credentials that the soak's clients need."""

import ssl

import parley
from fixture import programs
from fixture.cluster import ADMIN, SHARDED, USER, Cluster
from fixture.settings import Settings
from fixture.waiting import TIMEOUT_SECONDS, wait_until

HOSTS = 6
FIRST_PORT = 17071
DEFAULT = "default"
# Tasks need a namespace without shards.
APPS = "apps"
RESTORED = "restored"
# With the fixture's 24 shards, the nodes and the clients would leave two cores no idle time.
SHARD_COUNTS = {SHARDED: 12, APPS: 1, RESTORED: 2}
ACTIONS = ["read", "write", "watch", "acquire"]
GRANTS = [
    {"resource": "*", "actions": ACTIONS},
    *({"resource": f"{name}/*", "actions": ACTIONS} for name in SHARD_COUNTS),
    # For Nomad's health checks.
    {"resource": "services", "actions": ["admin"]},
]
REQUEST_SECONDS = 30
# The caches are shares of this limit, and must be full within minutes.
MEMORY_LIMIT = "512MiB"


class SoakCluster(Cluster):
    """A new host takes over the ports of the one that it replaces, so the clients' endpoints never change."""

    def __init__(self, binary, directory, spares):
        settings = Settings(hosts=HOSTS, spares=spares, isolated=True, shards=SHARD_COUNTS[SHARDED], memory_limit=MEMORY_LIMIT)
        super().__init__(settings, binary, directory, FIRST_PORT)
        self.ca = self.certificates / "ca.crt"
        # kube-apiserver can authenticate to etcd only with a certificate.
        self.client_certificate = self.certificates / f"{USER}.crt"
        self.client_key = self.certificates / f"{USER}.key"
        self.token_file = directory / "token"
        self.token_id = None
        self.original_nodes = tuple(self.nodes)
        self.extra_options = [
            f"--tls-client-ca={self.ca}",
            "--check-networks=127.0.0.0/8",
            # Low, so that a light load also causes snapshots and the deletion of backups.
            "--snapshot-log-size=16MiB",
            "--backup-keep=3",
        ]

    def start(self):
        super().start()
        for name in (APPS, RESTORED):
            self.create_namespace(name, shards=SHARD_COUNTS[name])
        self.client(user=ADMIN).put(f"/auth/roles/{USER}", {"grants": GRANTS})
        self.token_id = self.publish_token()

    def create_token(self):
        return self.client(user=ADMIN).post("/auth/tokens", {"user": USER}).json()

    def publish_token(self):
        """Replaces the token file atomically, and returns the new token's ID."""
        token = self.create_token()
        new_file = self.token_file.with_suffix(".new")
        new_file.write_text(token["token"])
        new_file.replace(self.token_file)
        return token["id"]

    def authorization(self):
        return {"Authorization": f"Bearer {self.token_file.read_text()}"}

    def tls_context(self):
        return ssl.create_default_context(cafile=self.ca)

    def ports(self, api="native"):
        return [node.ports[api] for node in self.original_nodes]

    def library_client(self, namespace, number):
        """Returns a client of the Python library. Different numbers begin at different nodes."""
        urls = [self.url(node) for node in self.original_nodes]
        first = number % len(urls)
        return parley.Client(
            urls[first:] + urls[:first], namespace=namespace, token_file=self.token_file, ca=self.ca, timeout=REQUEST_SECONDS
        )

    def command(self, *arguments):
        return self.parley(*arguments, "--endpoints=" + ",".join(map(self.url, self.voters)))

    def get_from_groups(self, route):
        """Returns each shard's response by its path."""
        prefixes = ["", f"/ns/{APPS}"]
        for name in (SHARDED, RESTORED):
            prefixes += [f"/ns/{name}/shards/{shard}" for shard in range(SHARD_COUNTS[name])]
        admin = self.client(user=ADMIN)
        return {prefix + route: admin.get(prefix + route).json() for prefix in prefixes}

    def terminate(self, node):
        node.process.terminate()
        status = node.process.wait(TIMEOUT_SECONDS)
        self.kill(node)
        if status != 0:
            raise ChildProcessError(f"{node.name} exited with {status} after SIGTERM")

    def wait_until_healthy(self):
        admin = self.client(user=ADMIN)
        names = {node.name for node in self.nodes}

        def is_healthy():
            if not (admin.is_available("/readyz") and admin.is_available("/ns")):
                return False
            placement = admin.get("/placement").json()
            return (
                {node["name"] for node in placement["nodes"]} == names
                and all(node["replicas"] for node in placement["nodes"])
                and not placement["moves"]
                and all(item.get("availability") == "available" for item in admin.get("/ns?health").json()["items"])
            )

        wait_until("all nodes have replicas, and none is missing or moving", is_healthy)

    def _create_certificates(self):
        super()._create_certificates()
        programs.run(self.binary, "certs", self.certificates, f"--client={USER}")
        # Until authentication is enabled, the nodes reject clients without a certificate.
        self._tls_context.load_cert_chain(self.client_certificate, self.client_key)
