"""The upgrade and the faults. Each raises an exception unless it has taken effect."""

import datetime
import re
import ssl
import time
from http import HTTPStatus

from fixture import programs
from fixture.client import LOOPBACK, StatusError
from fixture.cluster import ADMIN, USER
from fixture.waiting import TIMEOUT_SECONDS, wait_until

from .cluster import RESTORED
from .report import announce
from .writers import Restore

NEWEST_LEVEL = 6
# Less than the time limit of a command.
WAIT = "--wait=50s"
# Several election timeouts.
STALL_SECONDS = 10
# The upper bound of the last bucket below the syncs of a slow disk.
SLOW_SYNC_BUCKET = "0.25"
# For the requests that have just read the old token.
TOKEN_OVERLAP_SECONDS = 2
# A restore undoes at least the writes of this time.
ROLLBACK_SECONDS = 4
REPLACEMENTS_PER_ROUND = 2


class Faults:
    def __init__(self, cluster):
        self.restores = []
        self._cluster = cluster
        self._slow_disks = 0

    def round(self):
        return [
            self.replace_crashed_host,
            self.renew_certificates,
            self.hang_leader_disk,
            self.rotate_token,
            self.replace_drained_host,
            self.slow_down_disk,
            self.restore_namespace,
        ]

    def upgrade(self, binary):
        """Follows the manual's rolling procedure."""
        cluster = self._cluster
        if self._levels() != {NEWEST_LEVEL - 1}:
            raise AssertionError(f"the previous release runs at the levels {self._levels()}")
        cluster.binary = binary
        for node in cluster.nodes:
            announce(f"upgrading {node.name}")
            cluster.command("members", "check-stop", node.name, WAIT)
            cluster.terminate(node)
            cluster.start_nodes(node)
        wait_until("all groups have the newest level", lambda: self._levels() == {NEWEST_LEVEL})

    def replace_crashed_host(self):
        self._replace(self._cluster.hosts[0])

    def replace_drained_host(self):
        host = self._cluster.hosts[0]
        self._cluster.command("members", "remove", host.name, WAIT)
        self._cluster.terminate(host)
        self._replace(host)

    def renew_certificates(self):
        cluster = self._cluster
        old = set(map(_served_certificate, cluster.nodes))
        programs.run(cluster.binary, "certs", cluster.certificates, "--renew")
        programs.run(cluster.binary, "certs", cluster.certificates, "--renew", f"--client={USER}")
        wait_until("all nodes serve new certificates", lambda: old.isdisjoint(map(_served_certificate, cluster.nodes)))

    def rotate_token(self):
        cluster = self._cluster
        old_id = cluster.token_id
        clients = [cluster.client(node, token=cluster.token_file.read_text()) for node in cluster.nodes]
        cluster.token_id = cluster.publish_token()
        time.sleep(TOKEN_OVERLAP_SECONDS)
        cluster.client(user=ADMIN).delete(f"/auth/tokens/{old_id}")
        wait_until("all nodes reject the old token", lambda: all(map(_is_rejected, clients)))

    def hang_leader_disk(self):
        leader = self._cluster.leader()
        self._stall(leader, leader.hung_disk)

    def slow_down_disk(self):
        self._slow_disks += 1
        node = self._cluster.nodes[-self._slow_disks % len(self._cluster.nodes)]
        self._stall(node, node.slow_disk)

    def restore_namespace(self):
        target = time.time()
        time.sleep(ROLLBACK_SECONDS)
        at = datetime.datetime.fromtimestamp(target, datetime.UTC).strftime("%FT%T.%fZ")
        command = ["ns", "restore", RESTORED, f"--at={at}", f"--confirm={RESTORED}"]
        wait_until(f"the backups reach {at}", lambda: self._succeeds(*command, "--dry-run"))
        began = time.time()
        self._cluster.command(*command)
        self.restores.append(Restore(target, began, time.time()))

    def _succeeds(self, *command):
        try:
            self._cluster.command(*command)
        except ChildProcessError as error:
            announce(str(error).strip())
            return False
        return True

    def _levels(self):
        return {status["level"] for status in self._cluster.get_from_groups("/cluster").values()}

    def _replace(self, host):
        self._cluster.destroy(host)
        self._cluster.spares[0].ports = host.ports
        self._cluster.add_hosts(1)

    def _stall(self, node, switch):
        before = self._slow_syncs(node)
        switch.touch()
        time.sleep(STALL_SECONDS)
        switch.unlink()
        wait_until(f"{node.name} reports slow syncs", lambda: self._slow_syncs(node) > before)

    def _slow_syncs(self, node):
        metrics = self._cluster.client(node).get("/metrics").body.decode()
        buckets = dict(re.findall(r'^parley_wal_fsync_seconds_bucket{le="(.*)"} (\d+)$', metrics, re.MULTILINE))
        return int(buckets["+Inf"]) - int(buckets[SLOW_SYNC_BUCKET])


def _served_certificate(node):
    return ssl.get_server_certificate((LOOPBACK, node.ports["native"]), timeout=TIMEOUT_SECONDS)


def _is_rejected(client):
    try:
        client.get("/kv?count")
    except StatusError as error:
        return error.status == HTTPStatus.UNAUTHORIZED
    return False
