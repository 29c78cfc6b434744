"""`parley apply` and `parley export-settings`. teams.sh runs the manual's page."""

import json
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from fixture import programs
from fixture.client import StatusError
from fixture.cluster import ADMIN, SHARDED, Cluster
from fixture.issuer import Issuer
from fixture.waiting import TIMEOUT_SECONDS, wait_until

# Enough for each node to have started all its threads before a test adds a namespace.
SHARDS = 8
pytestmark = pytest.mark.cluster(shards=SHARDS)

Document = dict[str, Any]
NO_CHANGES = "no changes\n"
SCHEDULE = {"cron": "@yearly", "task": {"kind": "k", "payload": {"a": [1.5, "no"]}, "backoff_ms": 5}}
ROLE = {"grants": [{"resource": "kv:*", "actions": ["write", "read"]}]}


class Operator:
    """Runs the commands through a host, by default as the administrator."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self.cluster = cluster
        self.admin = cluster.client(user=ADMIN)
        self.file = directory / "settings.yaml"
        self.act_as(ADMIN)

    def act_as(self, user: str) -> None:
        self.token = self.admin.post("/auth/tokens", {"user": user}).json()["token"]

    def add_user(self, name: str, action: str, *resources: str) -> None:
        self.admin.put(
            f"/auth/roles/{name}", {"grants": [{"resource": each, "actions": [action]} for each in resources]}
        )
        self.admin.put(f"/auth/users/{name}", {"roles": [name]})

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        variables = {
            "PARLEY_AUTH_TOKEN": self.token,
            "PARLEY_CA": f"{self.cluster.certificates}/ca.crt",
            "PARLEY_ENDPOINTS": self.cluster.url(self.cluster.hosts[0]),
            "PARLEY_TIMEOUT": "30s",
        }
        return subprocess.Popen(
            [self.cluster.binary, *arguments],
            env=programs.environment() | variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def start_apply(self, content: str | Document | list[Document], *options: str) -> subprocess.Popen[str]:
        self.file.write_text(content if isinstance(content, str) else json.dumps(content, indent=1))
        return self.start("apply", "-f", str(self.file), *options)

    def apply(self, content: str | Document | list[Document], *options: str, code: int = 0) -> str:
        return finish(self.start_apply(content, *options), code)

    def export(self, *options: str) -> str:
        return finish(self.start("export-settings", *options))

    def exists(self, path: str) -> bool:
        try:
            self.admin.get(path)
        except StatusError as error:
            if error.status != 404:
                raise
            return False
        return True

    def writes_nothing(self, action: Callable[[], object]) -> bool:
        def audited() -> list[bytes]:
            clients = [self.cluster.client(node, ADMIN) for node in self.cluster.nodes]
            return [line for client in clients for line in client.get("/audit").body.splitlines()]

        before = audited()
        action()
        return len(before) > 0 and audited() == before


def finish(process: subprocess.Popen[str], code: int = 0) -> str:
    try:
        output = process.communicate(timeout=2 * TIMEOUT_SECONDS)[0]
    finally:
        process.kill()
    assert process.returncode == code, output
    return output


def deleted(output: str) -> set[str]:
    return {line[2:] for line in output.splitlines() if line.startswith("- ")}


@pytest.fixture
def operator(cluster: Cluster, tmp_path: Path) -> Operator:
    return Operator(cluster, tmp_path)


def everything(name: str, issuer: Issuer) -> list[Document]:
    """Returns resources of every kind, all with one name."""
    local = {"owner": name, "quotas": {f"{name}/": {"max_bytes": "1MiB"}}, "queues": {name: {"order": "priority"}}}
    return [
        local
        | {
            "namespace": {"name": name, "max_bytes": "64MiB"},
            "issuers": {name: {"url": issuer.url, "audience": "parley", "keys": issuer.public_pem()}},
            "roles": {name: ROLE},
            "users": {name: {"roles": [name], "max_token_ttl": "120m"}},
            "bindings": {name: {"issuer": name, "user_claim": "sub", "groups": {"no": [name]}}},
            "limits": {name: {"watches": 0}},
            "schedules": {name: SCHEDULE | {"time_zone": "Europe/Oslo"}},
            "keys": {name: ""},
        },
        local | {"namespace": SHARDED, "keys": {f"{name}/{index}": "v" for index in range(8)}},
    ]


def test_export_reproduces_the_settings(operator: Operator) -> None:
    empty = operator.export()
    with Issuer() as issuer:
        documents = everything("all", issuer)
        operator.apply(documents)
        exported = operator.export()
        operator.cluster.client(user=None).post("/auth/jwt", {"jwt": issuer.token(sub="ann", groups=["no"])})
    assert operator.export() == exported
    for content in (documents, exported, operator.export("--json"), operator.export("--ns", "all")):
        assert operator.apply(content) == NO_CHANGES
    assert operator.writes_nothing(lambda: operator.apply(documents, "--prune"))

    operator.apply({"owner": "all", "keys": {"all": "v"}}, "--prune")
    operator.admin.delete(f"/ns/{SHARDED}/queues/all")
    operator.cluster.delete_namespace("all")
    assert operator.export() == empty
    operator.apply(exported)
    assert operator.export() == exported
    assert operator.apply([document | {"keys": {}} for document in documents]) == NO_CHANGES
    assert "- max_bytes" in operator.apply({"namespace": {"name": "all"}})
    assert "max_bytes" not in operator.admin.get("/ns/all").json()
    operator.cluster.delete_namespace("all")


def test_killed_apply_is_repeated_and_forgets_nothing(operator: Operator) -> None:
    with Issuer() as issuer:
        documents = everything("killed", issuer)
    created = {line[2:] for line in operator.apply(documents, "--dry-run").splitlines() if line.startswith("+ ")}
    remaining = set()
    for attempt in range(100):
        with operator.start_apply(documents) as process:
            summary = next(line for line in process.stdout if line[0] not in "+~- ")
            time.sleep(attempt * 0.02)
            process.kill()
        if summary == NO_CHANGES:
            break
        assert summary.endswith("0 to update, 0 to delete\n")
        remaining.add(summary)
    assert summary == NO_CHANGES
    assert len(remaining) >= 3
    output = operator.apply({"owner": "killed", "queues": {"killed": {}}}, "--prune")
    assert deleted(output) == {each for each in created if not each.startswith(("namespace", "queue"))}
    assert operator.admin.get(f"/ns/{SHARDED}/kv?prefix=.apply:killed:").json()["items"] == []
    assert not any(operator.exists(f"/ns/{SHARDED}.{shard}/auth/quotas/killed/") for shard in range(SHARDS))
    operator.cluster.delete_namespace("killed")


def test_prunes_only_what_its_owner_created(operator: Operator) -> None:
    def declare(owner: str, *names: str) -> Document:
        sections = {"roles": ROLE, "schedules": SCHEDULE, "keys": "v"}
        return {"owner": owner} | {section: dict.fromkeys(names, value) for section, value in sections.items()}

    admin = operator.admin
    by_hand = {"/auth/roles": {"grants": []}, "/schedules": SCHEDULE, "/kv": b"mine"}
    for path, body in by_hand.items():
        admin.put(f"{path}/before", body)
    operator.apply(declare("one", "before", "again", "gone", "kept"))
    operator.apply(declare("two", "other"))
    for path, body in by_hand.items():
        admin.delete(f"{path}/again")
        admin.put(f"{path}/again", body)
        admin.put(f"{path}/gone", body)
    admin.put("/kv/.apply:one:forged", json.dumps(["before", "other", "again", "", "k" * 70_000]).encode())
    admin.put("/kv/.apply:one:garbage", b"\xff")
    assert operator.apply(declare("one", "kept")) == NO_CHANGES
    assert deleted(operator.apply(declare("one", "kept"), "--prune")) == {"role gone", "schedule gone", "key gone"}
    for path in by_hand:
        assert [
            name for name in ("before", "again", "gone", "kept", "other") if not operator.exists(f"{path}/{name}")
        ] == ["gone"]


def test_bad_input_changes_nothing(operator: Operator) -> None:
    cases = {
        "users: {u: {roles: [absent]}}": ":3: user u: the role absent does not exist",
        "users: {root: {}}": ":3: user root: this would remove your own access",
        "namespace: absent": ":3: there is no namespace 'absent'",
        f"namespace: {{name: {SHARDED}}}": f"it has shards: {SHARDS}, which cannot be changed",
        json.dumps({"namespace": SHARDED, "schedules": {"s": SCHEDULE}}): "need a namespace without shards",
        json.dumps({"keys": {f"k{index}": "v" for index in range(128)}}): "one transaction of at most 127",
        "queues: {q: {max_length: no}}": ":3: 'max_length' must be a whole number",
    }
    for text, error in cases.items():
        assert error in operator.apply(f"roles: {{valid: {{grants: []}}}}\n---\n{text}", code=1)
    assert not operator.exists("/auth/roles/valid")
    output = operator.apply("roles: {r: {grants: [{resource: paymnets/kv, actions: [read]}]}}", "--dry-run")
    assert "the namespace 'paymnets', which does not exist" in output


def test_permissions(operator: Operator) -> None:
    operator.cluster.create_namespace("team")
    operator.add_user("team", "admin", "team/*")
    operator.add_user("viewer", "read", "team/kv", "team/schedules", "team/queues")
    operator.apply({"owner": "team", "roles": {"not-theirs": ROLE}})
    operator.act_as("team")
    base = {"owner": "team", "namespace": "team", "queues": {"q": {}}}
    keys = {f"k{index}": "v" for index in range(127)}
    assert "permission_denied" in operator.apply(base | {"roles": {"r": ROLE}}, code=1)
    assert not operator.exists("/ns/team/queues/q")
    operator.apply(base | {"schedules": {"s": SCHEDULE}, "keys": keys})
    assert len({item["revision"] for item in operator.admin.get("/ns/team/kv?limit=200").json()["items"]}) == 1
    operator.admin.post("/ns/team/schedules/s/pause")
    operator.apply(base | {"schedules": {"s": SCHEDULE | {"cron": "@monthly"}}})
    assert operator.admin.get("/ns/team/schedules/s").json()["paused"]

    operator.act_as("viewer")
    assert "128 to delete" in operator.apply(base, "--prune", "--dry-run", "--exit-code", code=4)
    assert "needs write=schedules:s" in operator.apply(base, "--prune", code=1)
    operator.act_as("team")
    operator.apply(base, "--prune")
    assert operator.admin.get("/ns/team/kv").json()["items"] == []
    assert operator.exists("/auth/roles/not-theirs")
    operator.cluster.delete_namespace("team")


def test_missing_read_permissions_are_named(operator: Operator) -> None:
    document = {"owner": "narrow", "keys": {f"narrow/{index}": "v" for index in range(8)}}
    operator.add_user("narrow", "read", "kv:narrow/*", f"{SHARDED}/kv")
    operator.act_as("narrow")
    assert "needs read=kv:.apply:narrow:*" in operator.apply(document, "--prune", "--dry-run", code=1)
    assert "needs read=cluster" in operator.apply(document | {"namespace": SHARDED}, "--dry-run", code=1)
    operator.add_user("narrow", "read", f"{SHARDED}/kv", "cluster")
    assert "8 to create" in operator.apply(document | {"namespace": SHARDED}, "--dry-run")


def test_order_of_a_queue_with_messages(operator: Operator) -> None:
    operator.admin.post("/queues/filled", b"message")
    assert "only while it is empty" in operator.apply({"queues": {"filled": {"order": "priority"}}}, "--dry-run", code=1)


def test_concurrent_change_is_kept(operator: Operator) -> None:
    operator.admin.put("/queues/contested", {"max_length": 1})
    queues = {f"slow{index}": {} for index in range(100)} | {"contested": {"max_length": 2}}
    process = operator.start_apply({"queues": queues})
    wait_until("the writes have begun", lambda: operator.exists("/queues/slow0"))
    operator.admin.put("/queues/contested", {"max_length": 3})
    assert "another client has changed the queue contested" in finish(process, code=4)
    assert operator.admin.get("/queues/contested").json()["max_length"] == 3


def test_lease_and_unauthorized_schedule_are_drift(operator: Operator) -> None:
    document = {"owner": "repair", "keys": {"leased": "v"}, "schedules": {"orphan": SCHEDULE}}
    operator.add_user("leaver", "admin", "*")
    operator.act_as("leaver")
    operator.apply(document)
    operator.act_as(ADMIN)
    operator.admin.delete("/auth/users/leaver")
    operator.admin.put("/kv/leased?ttl=1h", b"v")
    assert "0 to create, 2 to update" in operator.apply(document)
    assert operator.apply(document) == NO_CHANGES
    assert operator.apply(document | {"owner": "other"}).count("belongs to 'repair'") == 2


@pytest.mark.parametrize("placement", [{"replicas": 7}, {"nodes": ["n99"]}, {"leader_zone": "absent"}])
def test_impossible_placement_names_its_line(operator: Operator, placement: Document) -> None:
    assert "settings.yaml:4" in operator.apply({"namespace": {"name": "nowhere"} | placement}, "--dry-run", code=1)
