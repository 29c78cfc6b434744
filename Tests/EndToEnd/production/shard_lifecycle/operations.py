"""An operator who upgrades, grows, divides and shrinks the cluster, while nodes are killed."""

import contextlib
import random
import time
from concurrent.futures import ThreadPoolExecutor

from clients import PATH
from fixture import shards
from fixture.cluster import ADMIN, SHARDED
from fixture.provider import BINARY
from fixture.waiting import TIMEOUT_SECONDS, wait_until
from long_soak.report import timestamp

WAIT = "150s"
SETTLE_SECONDS = 180
KILLS = 2
DOWN_SECONDS = 1
# The move of a small shard is brief.
MOVE_POLL_SECONDS = 0.02


def announce(text):
    print(f"shard-lifecycle: {timestamp()} {text}", flush=True)


class Operator:
    def __init__(self, cluster):
        # The times to restore, by their description.
        self.moments = {}
        self._cluster = cluster
        self._kills = 0
        cluster.availability_timeout = SETTLE_SECONDS

    def admin(self):
        return contextlib.closing(self._cluster.client(user=ADMIN))

    def command(self, *arguments):
        endpoints = ",".join(map(self._cluster.url, self._cluster.voters))
        return self._cluster.parley(*arguments, f"--endpoints={endpoints}", timeout=SETTLE_SECONDS)

    def mark(self, description):
        self.moments.setdefault(description, time.time())

    def upgrade(self):
        cluster = self._cluster
        self.mark("before the upgrade")
        cluster.binary = BINARY
        for node in cluster.nodes:
            announce(f"upgrading {node.name}")
            self.command("members", "check-stop", node.name, f"--wait={WAIT}")
            node.process.terminate()
            assert node.process.wait(TIMEOUT_SECONDS) == 0
            cluster.kill(node)
            cluster.start_nodes(node)
        self._settle_with_kills("during packing", sets=1)

    def grow(self):
        while self._cluster.spares:
            self._cluster.add_hosts(3)
            self._settle_with_kills("during growth", sets=len(self._cluster.nodes) // 3)

    def divide(self, count):
        with self.admin() as admin, ThreadPoolExecutor() as pool:
            victim = admin.get(f"{PATH}.0/leader").json()["name"]
            self.mark("just before the division")
            division = pool.submit(self.command, "ns", "set", SHARDED, f"--shards={count}", f"--timeout={WAIT}")
            # The other groups divide their shards while this one has no leader.
            self._crash(victim, "during the division")
            division.result()
        self.mark("just after the division")
        self._settle(sets=len(self._cluster.nodes) // 3)
        with self.admin() as admin:
            assert len(shards.groups(admin, SHARDED)) == count

    def drain_hosts(self):
        with self.admin() as admin:
            for host in self._cluster.hosts:
                admin.request("PATCH", f"/members/{host.name}", {"drain": True})
        self._settle_with_kills("during shrinking", sets=1)

    def remove_hosts(self):
        for host in list(self._cluster.hosts):
            self.command("members", "remove", host.name, f"--wait={WAIT}")
            self._cluster.destroy(host)

    def _settle_with_kills(self, description, sets):
        before = self._kills
        while self._kills < before + KILLS and (move := self._next_move(sets)):
            side = ("source", "destination")[self._kills % 2]
            self._crash(random.choice(move[side]["nodes"]), description)
        assert self._kills > before, f"no move was seen {description}"
        self._settle(sets)

    def _next_move(self, sets):
        """Returns None once the shards are where they belong."""
        deadline = time.monotonic() + SETTLE_SECONDS
        with self.admin() as admin:
            while time.monotonic() < deadline:
                if admin.is_available("/placement"):
                    if moves := [move for move in admin.get("/placement").json()["moves"] if move.get("destination")]:
                        return moves[0]
                    if shards.is_spread(admin, SHARDED, sets):
                        return None
                time.sleep(MOVE_POLL_SECONDS)
        raise TimeoutError(f"no shard has moved for {SETTLE_SECONDS} s")

    def _crash(self, name, description):
        node = next(node for node in self._cluster.nodes if node.name == name)
        self._cluster.kill(node)
        announce(f"killed {name} {description}")
        self._kills += 1
        time.sleep(DOWN_SECONDS / 2)
        self.mark(description)
        time.sleep(DOWN_SECONDS / 2)
        self._cluster.start_nodes(node)

    def _settle(self, sets):
        def replicas():
            return sum(len(list(node.data_directory.glob("groups/*"))) for node in self._cluster.nodes)

        with self.admin() as admin:
            wait_until(
                f"the shards are spread over {sets} groups",
                lambda: admin.is_available("/placement") and shards.is_spread(admin, SHARDED, sets),
                SETTLE_SECONDS,
            )
        announce(f"the shards are spread over {sets} groups")
        wait_until("the directories of the other groups are deleted", lambda: replicas() == 3 * sets, SETTLE_SECONDS)
