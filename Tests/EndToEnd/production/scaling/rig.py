"""A cluster with one loaded namespace, and the keys that its nodes get."""

import contextlib
import json
import tempfile
import time
from pathlib import Path

from fixture.cluster import ADMIN, SHARDED, USER, Cluster
from fixture.settings import Settings
from fixture.shards import prefixes
from fixture.waiting import wait_until

KEYS = 2400
PATH = f"/ns/{SHARDED}"
# The placement has settled if it stays the same for so long; it gets longer to give idle nodes a shard.
QUIET_SECONDS = 3
IDLE_NODE_SECONDS = 20
SETTLE_SECONDS = 600


@contextlib.contextmanager
def started(settings, program, directory, port):
    cluster = Cluster(settings, program, Path(tempfile.mkdtemp(dir=directory)), port)
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.stop()


def settings_for(nodes, is_secure, threads):
    """Three voters, which can grow to this many nodes."""
    unused = {"hosts": 0, "zones": 0, "shards": 0, "sync_delay_ms": 0, "backups": False, "etcd": False, "consul": False}
    return Settings(spares=nodes - 3, threads=threads, tls=is_secure, users=is_secure, **unused)


class Rig:
    def __init__(self, cluster, shards):
        self.cluster = cluster
        self.shards = shards
        cluster.create_namespace(SHARDED, **({"shards": shards, "depth": 1} if shards > 1 else {}))
        with self._admin() as admin:
            self.token = admin.post("/auth/tokens", {"user": USER}).json()["token"] if cluster.settings.users else None
            self._keys = {
                shard: [f"{prefix}/{number:04}" for number in range(KEYS // shards)]
                for shard, prefix in prefixes(admin, SHARDED).items()
            }
        file = cluster.directory / "keys.ndjson"
        lines = (json.dumps({"key": key, "value": "v" * 256}) + "\n" for keys in self._keys.values() for key in keys)
        file.write_text("".join(lines))
        cluster.parley("import", str(file), f"--endpoints={cluster.url(cluster.voters[0])}{PATH}")
        self.settle(QUIET_SECONDS)

    def grow(self, nodes):
        if nodes > len(self.cluster.nodes):
            self.cluster.add_hosts(nodes - len(self.cluster.nodes))
            self.settle(QUIET_SECONDS, IDLE_NODE_SECONDS)

    def settle(self, quiet_seconds=0, idle_node_seconds=0):
        """Waits until nothing moves. The list of moves alone can be empty between two steps."""
        last, since = None, time.monotonic()

        def is_settled():
            nonlocal last, since
            shards = self._statuses()
            layout = [(shard["group"], shard["nodes"]) for shard in shards.values()]
            with self._admin() as admin:
                is_moving = admin.get("/placement").json()["moves"] or any(each["state"] != "ready" for each in shards.values())
            if is_moving or layout != last:
                last, since = layout, time.monotonic()
            has_idle_node = len({name for _, names in layout for name in names}) < len(self.cluster.nodes)
            return not is_moving and time.monotonic() - since >= max(quiet_seconds, idle_node_seconds * has_idle_node)

        wait_until("the placement has settled", is_settled, SETTLE_SECONDS)

    def group_count(self):
        return len({shard["group"] for shard in self._statuses().values()})

    def targets(self, route):
        """Returns ports and paths. A `random` client uses all keys, and a `replica` client those of its node."""
        return [
            (node.ports["native"], f"{PATH}/kv/{key}")
            for name, shard in self._statuses().items()
            for node in self.cluster.nodes
            if route == "random" or node.name in shard["nodes"]
            for key in self._keys[name]
        ]

    def _admin(self):
        return contextlib.closing(self.cluster.client(user=ADMIN))

    def _statuses(self):
        with self._admin() as admin:
            return {name: admin.get(f"/ns/{name}").json() for name in self._keys}
