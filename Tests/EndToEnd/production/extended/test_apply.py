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
pytestmark = pytest.mark.cluster(shards=SHARDS, namespaces=6)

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

    def start(self, *arguments: str, **more: str) -> subprocess.Popen[str]:
        variables = {
            "PARLEY_AUTH_TOKEN": self.token,
            "PARLEY_CA": f"{self.cluster.certificates}/ca.crt",
            "PARLEY_ENDPOINTS": self.cluster.url(self.cluster.hosts[0]),
            "PARLEY_TIMEOUT": "30s",
        }
        return subprocess.Popen(
            [self.cluster.binary, *arguments],
            env=programs.environment() | variables | more,
            stdin=subprocess.DEVNULL,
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
        def audited() -> list[object]:
            clients = [self.cluster.client(node, ADMIN) for node in self.cluster.nodes]
            return [item for client in clients for item in client.get("/audit?here").json()["items"]]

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

    operator.apply({"owner": "all", "keys": {"all": "v"}}, "--prune", "--yes")
    operator.admin.delete(f"/ns/{SHARDED}/queues/all")
    operator.cluster.delete_namespace("all")
    assert operator.export() == empty
    operator.apply(exported)
    assert operator.export() == exported
    unowned = [{name: each for name, each in document.items() if name not in ("owner", "keys")} for document in documents]
    assert operator.apply(unowned) == NO_CHANGES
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
    output = operator.apply({"owner": "killed", "queues": {"killed": {}}}, "--prune", "--yes")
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
    operator.apply(declare("one", "again", "gone", "kept"))
    operator.apply(declare("two", "other"))
    for path, body in by_hand.items():
        admin.delete(f"{path}/again")
        admin.put(f"{path}/again", body)
        admin.put(f"{path}/gone", body)
    admin.put("/kv/.apply:one:forged", json.dumps(["before", "other", "again", "", "k" * 70_000]).encode())
    claim = {"key": "before", "create_revision": admin.get("/kv?prefix=before").json()["items"][0]["create_revision"]}
    admin.put("/kv/.apply:one:garbage", b"\xff")
    assert operator.apply(declare("one", "kept")) == NO_CHANGES
    admin.put("/kv/.apply:one:claim", json.dumps([claim]).encode())
    output = operator.apply(declare("one", "kept"), "--prune", "--yes")
    assert deleted(output) == {"role gone", "schedule gone", "key gone"}
    for path in by_hand:
        assert [
            name for name in ("before", "again", "gone", "kept", "other") if not operator.exists(f"{path}/{name}")
        ] == ["gone"]


def test_bad_input_changes_nothing(operator: Operator) -> None:
    cases = {
        "users: {u: {roles: [absent]}}": ":3: user u: the role absent does not exist",
        "users: {root: {}}": ":3: user root: this would remove your own access",
        "namespace: absent": ":3: there is no namespace 'absent'",
        f"namespace: {{name: {SHARDED}}}": f"it has shards: {SHARDS}, which only parley ns set",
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
    operator.apply(base, "--prune", "--yes")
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
    assert "belongs to 'repair'" in operator.apply(document | {"owner": "other"}, code=4)


@pytest.mark.parametrize("placement", [{"replicas": 7}, {"nodes": ["n99"]}, {"leader_zone": "absent"}])
def test_impossible_placement_names_its_line(operator: Operator, placement: Document) -> None:
    assert "settings.yaml:4" in operator.apply({"namespace": {"name": "nowhere"} | placement}, "--dry-run", code=1)


def sections(name: str) -> list[Document]:
    return [
        {"roles": {name: ROLE}},
        {"users": {name: {}}},
        {"queues": {name: {"max_length": 5}}},
        {"schedules": {name: SCHEDULE}},
        {"keys": {name: "v"}},
        {"namespace": SHARDED, "keys": {name: "v"}},
        {"namespace": SHARDED, "queues": {name: {}}},
        {"namespace": SHARDED, "quotas": {name: {"max_bytes": 99}}},
        {"namespace": {"name": name, "max_bytes": "64MiB"}},
    ]


def test_taking_over_is_explicit(operator: Operator) -> None:
    def as_owner(owner: str, documents: list[Document]) -> list[Document]:
        return [{"owner": owner} | document for document in documents]

    documents = sections("shared")
    operator.apply(documents)
    assert "has no owner" in operator.apply(as_owner("shop", documents), code=4)
    assert operator.apply(as_owner("shop", documents), "--adopt").count("+ owner: shop") == len(documents)
    assert operator.apply(as_owner("shop", documents)) == NO_CHANGES
    for document in documents:
        assert "belongs to 'shop'" in operator.apply(as_owner("hr", [document]), code=4)
    for unowned in ({"namespace": {"name": "shared"}}, {"keys": {"shared": "w"}}, {"roles": {"shared": {"grants": []}}}):
        assert "belongs to 'shop'" in operator.apply(unowned, code=4)

    assert operator.apply(as_owner("hr", documents), "--adopt").count("- owner: shop") == len(documents)
    assert "0 to delete" in operator.apply({"owner": "shop", "keys": {"shop": "v"}}, "--prune")
    assert "belongs to 'hr'" in operator.apply({"owner": "shop", "keys": {"shared": "v"}}, code=4)
    operator.apply({"owner": "hr", "keys": {"shared": "w"}})
    rest = {"owner": "hr", "queues": {"shared": {"max_length": 5}}}
    assert "6 to delete" in operator.apply(rest, "--prune", "--dry-run", "--exit-code", code=4)
    operator.apply(rest, "--prune", "--yes")
    assert not any(operator.exists(path) for path in ("/auth/users/shared", "/kv/shared", f"/ns/{SHARDED}/kv/shared"))
    operator.cluster.delete_namespace("shared")


@pytest.mark.parametrize("section", ["roles", "keys"])
def test_only_one_of_racing_applies_owns(operator: Operator, tmp_path: Path, section: str) -> None:
    name = f"raced-{section}"
    files = [tmp_path / f"{owner}.json" for owner in "abcd"]
    for file in files:
        file.write_text(json.dumps({"owner": file.stem, section: {name: ROLE if section == "roles" else "v"}}))
    for options in ((), ("--adopt",)):
        processes = [operator.start("apply", "-f", str(file), *options) for file in files]
        for process in processes:
            process.communicate(timeout=2 * TIMEOUT_SECONDS)
        codes = sorted(process.returncode for process in processes)
        assert set(codes) <= {0, 4}
        assert options or codes == [0, 4, 4, 4]
        checks = [operator.start("apply", "-f", str(file), "--dry-run") for file in files]
        assert [check.communicate()[0] for check in checks].count(NO_CHANGES) == 1


def test_accidents_delete_nothing(operator: Operator, tmp_path: Path) -> None:
    directory = tmp_path / "teams"
    directory.mkdir()
    base, team = directory / "base.yaml", directory / "team.yaml"
    base.write_text("owner: git\nkeys: {git/base: v}\n")
    text = "owner: git\nnamespace: {name: git}\nusers: {git: {}}\nkeys:\n  first: v\n  second: v\n"
    team.write_text(text)

    def apply(*paths: Path, code: int = 0, **variables: str) -> str:
        return finish(operator.start("apply", "--prune", "-f", *map(str, paths), **variables), code)

    apply(directory)
    token = operator.admin.post("/auth/tokens", {"user": "git"}).json()["id"]
    assert apply(team, directory / ".." / "teams", base) == NO_CHANGES
    assert apply(directory, PARLEY_NS="git").endswith(NO_CHANGES)
    assert "- user git\n    ! revokes 1 token" in apply(base, code=2)
    for damaged in (text.removesuffix("  second: v\n"), text.replace("name: git", "name: gti")):
        team.write_text(damaged)
        assert "nothing was changed" in apply(directory, code=2)
    backup = team.rename(directory / "team.yml.bak")
    assert "nothing was changed" in apply(directory, code=2)
    assert "pass it alone" in apply(base, backup, code=1)
    assert all(operator.exists(path) for path in (f"/auth/tokens/{token}", "/ns/git/kv/first", "/ns/git/kv/second"))
    assert not operator.exists("/ns/gti")

    team.write_text("owner: git\nnamespace: git\nremoved: {users: [git], keys: [first]}\n")
    assert "the key second in git" in apply(directory, code=2)
    assert deleted(finish(operator.start("apply", "-f", str(team)))) == {"user git", "key first in git"}
    assert operator.exists("/ns/git/kv/second")
    operator.cluster.delete_namespace("git")


def test_issuer_url_shows_and_confirms_its_cascade(operator: Operator) -> None:
    with Issuer() as issuer:
        settings = {"url": issuer.url, "audience": "parley", "keys": issuer.public_pem()}
        binding = {"issuer": "moved", "user_claim": "sub", "groups": {"g": ["moved"]}}
        document = {"owner": "moved", "roles": {"moved": ROLE}, "bindings": {"moved": binding}}
        operator.apply(document | {"issuers": {"moved": settings}})
        operator.cluster.client(user=None).post("/auth/jwt", {"jwt": issuer.token(sub="bea", groups=["g"])})
        document["issuers"] = {"moved": settings | {"url": issuer.url + "/"}}
    operator.admin.put("/auth/limits/bea", {"watches": 1})
    output = operator.apply(document, code=2)
    assert "! deletes the user bea\n    ! deletes the limit bea\n" in output
    assert "1 to update, 2 to delete" in output
    operator.admin.post("/auth/users/bea/suspend")
    assert "the suspended user bea" in operator.apply(document, "--yes", code=1)
    operator.admin.post("/auth/users/bea/resume")
    operator.apply(document, "--yes")
    assert not operator.exists("/auth/users/bea")


def test_grants_and_denials_move_without_a_gap(operator: Operator) -> None:
    grant = {"resource": "kv:moving/*", "actions": ["read"]}
    denial = {"resource": "kv:moving/secret", "actions": ["read"], "deny": True}

    def version(granting: str, denying: str) -> Document:
        roles = {granting: {"grants": [grant]}, denying: {"grants": [denial]}}
        users = {"mover": {"roles": ["left", "right"]}, "follower": {"roles": [granting]}}
        return {"owner": "moving", "roles": roles, "users": users}

    operator.apply(version("left", "right"))
    headers = {}
    for user in ("mover", "follower"):
        token = operator.admin.post("/auth/tokens", {"user": user}).json()["token"]
        headers[user] = {"Authorization": f"Bearer {token}"}
    client = operator.cluster.client(user=None)

    def allows(user: str, key: str) -> bool:
        path = f"/auth/check?action=read&resource=kv:moving/{key}"
        return json.loads(client.stream("GET", path, headers=headers[user]).read())["allowed"]

    seen = set()
    for roles in (("right", "left"), ("left", "right")):
        process = operator.start_apply(version(*roles))
        while process.poll() is None:
            seen.add((allows("mover", "open"), allows("follower", "open"), allows("mover", "secret")))
        assert "3 to update" in finish(process)
    assert seen == {(True, True, False)}
    logs = [operator.cluster.client(node, ADMIN).get("/audit").body for node in operator.cluster.nodes]
    assert any(b'"writes":[{"method":"PUT","kind":"role","name":"right"' in log for log in logs)


def test_pauses_suspensions_and_secrets(operator: Operator) -> None:
    admin = operator.admin
    with Issuer() as issuer:
        settings = {"url": issuer.url, "audience": "parley", "client_id": "c"}
        document = {"schedules": {"held": SCHEDULE}, "users": {"held": {}}, "issuers": {"held": settings}}
        operator.apply(document)
        admin.post("/schedules/held/pause")
        admin.post("/auth/users/held/suspend")
        admin.put("/auth/issuers/held", settings | {"client_secret": "not-for-export"})
        assert operator.apply(document) == NO_CHANGES
        operator.apply({"users": {"held": {"max_token_ttl": "1h"}}, "issuers": {"held": settings | {"scopes": ["x"]}}})
        assert "suspended_at" in admin.get("/auth/users/held").json()
        assert admin.get("/auth/issuers/held").json()["has_client_secret"]
        assert "its client secret" in operator.apply({"issuers": {"held": settings | {"client_id": None}}}, code=1)

        exported = operator.export()
        assert "not-for-export" not in exported
        admin.delete("/schedules/held")
        admin.delete("/auth/users/held")
        operator.apply(exported)
        assert admin.get("/schedules/held").json()["paused"]
        assert "suspended_at" in admin.get("/auth/users/held").json()
        operator.apply({"schedules": {"held": SCHEDULE | {"paused": False}}})
        assert "paused" not in admin.get("/schedules/held").json()
        admin.delete("/auth/issuers/held")
