"""python -m long_soak SECONDS OLD_PROGRAM NEW_PROGRAM DIRECTORY: runs the phases and the final checks."""

import sys
import time
from contextlib import ExitStack
from pathlib import Path

from fixture import logs
from fixture.waiting import poll

from . import caches, growth
from .alerts import Prometheus
from .clients import create_loads
from .cluster import APPS, DEFAULT, SoakCluster
from .faults import REPLACEMENTS_PER_ROUND, Faults
from .history import History
from .report import Report, announce

# Shares of the duration.
UPGRADE_START = 0.05
FAULTS_START = 0.1
FAULTS_END = 0.5
QUIET_START = 0.75
SECONDS_PER_ROUND = 600
CLIENT_START_SECONDS = 180
# The history of filling the caches expires after five minutes. The memory that this frees must not hide a leak.
MIN_SETTLE_SECONDS = 420


class Soak:
    def __init__(self, seconds, old_binary, new_binary, directory, cleanup):
        self.report = Report()
        self._seconds = seconds
        self._new_binary = new_binary
        self._cleanup = cleanup
        self._rounds = max(1, seconds // SECONDS_PER_ROUND)
        self._cluster = SoakCluster(old_binary, directory, spares=self._rounds * REPLACEMENTS_PER_ROUND)
        self._faults = Faults(self._cluster)
        self._loads = []
        self._histories = []
        self._began = None

    def run(self):
        self._start()
        # After a step that has failed, the cluster is in no known state. Its data is still checked.
        self.report.check("the upgrade and all faults take effect, and the cluster recovers", self._inject_faults())
        if not self.report.has_failed:
            self._stay_quiet()
        self._check_data()

    def _start(self):
        cluster = self._cluster
        announce("starting the previous release")
        self._cleanup.callback(cluster.stop)
        cluster.start()
        announce("starting the clients")
        self._cleanup.callback(self._stop_loads)
        for load in create_loads(cluster, self._faults.restores, self._cleanup):
            load.start()
            self._loads.append(load)
        if not poll(lambda: all(load.steps for load in self._loads), CLIENT_START_SECONDS):
            stuck = {load.name: load.errors[-1:] for load in self._loads if not load.steps}
            raise TimeoutError(f"clients have not started: {stuck}")
        for namespace in (DEFAULT, APPS):
            self._histories.append(History(cluster, self._new_binary, namespace, self._seconds, self._cleanup))
        self._began = time.monotonic()

    def _time_at(self, share):
        return self._began + share * self._seconds

    def _inject_faults(self):
        cluster = self._cluster
        growth.sample_until(cluster, self._time_at(UPGRADE_START))
        # From here on leader transfers count as elections, as in the quiet phase. The faults might cause no real one.
        log_start = cluster.log_positions()
        self._faults.upgrade(self._new_binary)
        cluster.wait_until_healthy()
        faults = self._faults.round() * self._rounds
        for index, fault in enumerate(faults):
            cluster.close_clients()
            growth.sample_until(cluster, self._time_at(FAULTS_START + (FAULTS_END - FAULTS_START) * index / len(faults)))
            announce(f"fault {index + 1} of {len(faults)}: {fault.__name__.replace('_', ' ')}")
            fault()
            cluster.wait_until_healthy()
        # A changed log message must not blind the check of the quiet phase.
        found = logs.violations({node: log_start.get(node, 0) for node in cluster.nodes}, cluster.log_positions())
        for kind in ("election", "error"):
            if not any(text.startswith(f"{kind}:") for text in found):
                yield f"the logs show no {kind}"

    def _stay_quiet(self):
        cluster = self._cluster
        check = self.report.check
        cluster.close_clients()
        # After the faults, because a replaced host changes the groups' shares of memory.
        check("the caches are full", caches.fill(cluster))
        announce("settling")
        growth.sample_until(cluster, max(self._time_at(QUIET_START), time.monotonic() + MIN_SETTLE_SECONDS))
        seconds = (1 - QUIET_START) * self._seconds
        announce(f"no fault for {seconds:.0f} s")
        log_start = cluster.log_positions()
        error_start = {load: len(load.errors) for load in self._loads}
        prometheus = Prometheus(cluster, self._cleanup)
        cluster.close_clients()
        samples = growth.sample_until(cluster, time.monotonic() + seconds)
        check("the quiet phase has no election and no warning", logs.violations(log_start, cluster.log_positions()))
        check("it has no failed request", [error for load in self._loads for error in load.errors[error_start[load] :]])
        check("it has no alert", prometheus.problems())
        for resource in growth.ALLOWANCES:
            check(f"no growth of {resource}", growth.growth(samples, resource))
        check("connections to peers are within their limit", growth.excess_peer_connections(samples))

    def _stop_loads(self):
        for load in self._loads:
            load.stop()
        errors = sorted(error for load in self._loads for error in load.errors)
        (self._cluster.directory / "client-errors.log").write_text("".join(f"{error}\n" for error in errors))

    def _check_data(self):
        check = self.report.check
        self._stop_loads()
        announce(f"the clients have run for {time.monotonic() - self._began:.0f} s")
        check("no node has exited by itself", [node.name for node in self._cluster.nodes if not node.is_running])
        for load in self._loads:
            figures = f"{load.steps} steps, {len(load.errors)} errors, at most {load.longest_outage:.1f} s apart"
            check(f"{load.name}: {load.claim} ({figures})", load.problems())
        for history in self._histories:
            check(f"the history of {history.namespace} is linearizable", history.problems())
        check("the replicas of each group agree", self._disagreements())

    def _disagreements(self):
        for path, comparison in self._cluster.get_from_groups("/verify").items():
            if comparison["result"] != "consistent":
                yield f"{path}: {comparison}"


def main(seconds, old_binary, new_binary, directory):
    directory = Path(directory)
    directory.mkdir()
    with ExitStack() as cleanup:
        soak = Soak(int(seconds), old_binary, new_binary, directory, cleanup)
        soak.run()
    return soak.report.has_failed


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
