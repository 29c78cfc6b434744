"""A namespace of release 0.5.0 loses nothing while its shards are packed, spread, divided and gathered again."""

import contextlib
import itertools
import time
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest
from clients import (
    PATH,
    PREFIX,
    Cycler,
    Holder,
    Inserter,
    Overwriter,
    StreamHolder,
    Watcher,
)
from fixture import shards
from fixture.cluster import ADMIN, SHARDED
from fixture.provider import BINARY
from fixture.waiting import poll
from long_soak.history import History
from model import Model
from operations import WAIT, Operator, announce
from references import SavedReferences

SHARDS = 48
# Enough for every shard to get writes.
WARM_UP_SECONDS = 5
CATCH_UP_SECONDS = 30
# `parley check` needs one sequence of revisions, so each history stays within one shard.
HISTORIES = 3
HISTORY_RATE = 10
MAX_PROBLEMS_SHOWN = 5
# Twelve nodes and the clients share one machine.
LIGHT = {"backup_interval": "10m", "sync_delay_ms": 0, "etcd": False, "consul": False}


@pytest.mark.cluster(old_release=True, hosts=0, spares=9, shards=0, **LIGHT)
def test_upgrade_growth_division_and_shrinking_lose_nothing(cluster, checks):
    checks.allow_moves()
    cluster.declare_fault()
    cluster.create_namespace(SHARDED, shards=SHARDS, depth=1)
    with contextlib.ExitStack() as cleanup:
        run = Run(cluster, checks, cleanup)
        operator = run.operator
        time.sleep(WARM_UP_SECONDS)
        old_backup = run.take_backup()
        through_voters = run.record_histories("voters")
        operator.upgrade()
        run.use_old_references("after packing")
        operator.grow()
        through_all = run.record_histories("all")
        run.use_old_references("after growth")
        operator.divide(2 * SHARDS)
        run.use_old_references("after the division")
        operator.drain_hosts()
        run.check("the histories through all nodes are linearizable", through_all)
        operator.remove_hosts()
        run.use_old_references("after shrinking")
        run.check("the histories through the voters are linearizable", through_voters)
        run.stop_clients()
    run.check("a backup file of the old release equals the model", run.restore_problems(*old_backup))
    for description, moment in operator.moments.items():
        at = datetime.fromtimestamp(moment, UTC).strftime("%FT%T.%fZ")
        run.check(f"a restore to {at}, {description}, equals the model", run.restore_problems(f"--at={at}", moment, moment))


class Run:
    def __init__(self, cluster, checks, cleanup):
        self.operator = Operator(cluster)
        self._cluster, self._checks, self._cleanup = cluster, checks, cleanup
        self._model = Model()
        self._copies = (f"copy{number}" for number in itertools.count())
        with self.operator.admin() as admin:
            assert len(set(shards.groups(admin, SHARDED).values())) == SHARDS
            self._references = SavedReferences(admin)
        self._writers = [self._start(kind(cluster, self._model, number)) for kind in (Inserter, Overwriter) for number in (0, 1)]
        self._lockers = [self._start(kind(cluster, number)) for number, kind in enumerate([Holder, StreamHolder] * 6)]
        self._lockers.append(self._start(Cycler(cluster)))
        self._watchers = []
        self.use_old_references("before the upgrade")

    def check(self, claim, problems):
        """The run continues after a problem, so that it finds all of them."""
        try:
            problems = list(problems)
        except Exception as error:  # noqa: BLE001
            problems = [repr(error)]
        text = f"not true: {claim}: {len(problems)} problems, such as {problems[:MAX_PROBLEMS_SHOWN]}"
        announce(text if problems else claim)
        self._checks.expect(not problems, text)

    def use_old_references(self, when):
        with self.operator.admin() as admin:
            self.check(f"old paths, revisions and page tokens work {when}", self._references.problems(admin))
        self._watchers.append(self._start(Watcher(self._cluster, f"watcher from {when}", self._references.position)))

    def record_histories(self, name):
        """Begins to record through the current nodes. Returns an iterator that ends this, and yields the problems."""
        histories = [self._record_history(f"{name}{number}") for number in range(HISTORIES)]
        return (problem for history in histories for problem in history.problems())

    def _record_history(self, name):
        cluster = self._cluster
        directory = cluster.directory / f"history-{name}"
        directory.mkdir()
        token_file = directory / "token"
        with self.operator.admin() as admin:
            token_file.write_text(admin.post("/auth/tokens", {"user": ADMIN}).json()["token"])
        view = SimpleNamespace(
            directory=directory, nodes=cluster.nodes, url=cluster.url, ca=cluster.certificates / "ca.crt", token_file=token_file
        )
        return History(view, BINARY, SHARDED, 0, self._cleanup, rate=HISTORY_RATE, prefix=f"{name}/")

    def take_backup(self):
        file, start = self._cluster.directory / "old.parley", time.time()
        self.operator.command("backup", file)
        return f"--from={file}", start, time.time()

    def stop_clients(self):
        for load in self._writers + self._lockers:
            load.stop()
        for loads, claim in ((self._lockers, "no lock is lost, and tokens rise"), (self._writers, "the writers succeed")):
            self.check(claim, self._problems(loads))
        state = self._read(PATH)
        self.check(f"all {len(state)} keys equal the model", self._model.state_problems(state, time.time(), time.time()))
        poll(lambda: not any(any(self._model.event_problems(each.events, state)) for each in self._watchers), CATCH_UP_SECONDS)
        for watcher in self._watchers:
            watcher.stop()
        self.check("the watches can always resume", self._problems(self._watchers))
        for watcher in self._watchers:
            self.check(f"the {watcher.name} has each event once", self._model.event_problems(watcher.events, state))

    def restore_problems(self, option, start, end):
        name = next(self._copies)
        self.operator.command("ns", "restore", SHARDED, option, f"--as={name}", f"--timeout={WAIT}")
        self._cluster.wait_until_available(self._cluster.voters[0], f"/ns/{name}/kv?count")
        yield from self._model.state_problems(self._read(f"/ns/{name}"), start, end)
        self.operator.command("ns", "delete", name, f"--confirm={name}", f"--timeout={WAIT}")

    def _start(self, load):
        load.start()
        self._cleanup.callback(load.stop)
        return load

    def _problems(self, loads):
        for load in loads:
            yield from (f"{load.name}: {problem}" for problem in load.problems())
        steps, errors = sum(load.steps for load in loads), sum(len(load.errors) for load in loads)
        announce(f"{steps} steps, {errors} errors, and at most {max(load.longest_outage for load in loads):.1f} s without progress")

    def _read(self, path):
        state, cursor = {}, ""
        with self.operator.admin() as admin:
            while True:
                page = admin.get(f"{path}/kv?prefix={PREFIX}&limit=5000{cursor}").json()
                state |= {item["key"]: item["value"] for item in page["items"]}
                if not page.get("next"):
                    return state
                cursor = f"&cursor={page['next']}"
