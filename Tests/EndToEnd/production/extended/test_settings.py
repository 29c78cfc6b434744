"""Settings survive concurrent automation, and the audit log shows who was granted what."""

import base64
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN, PASSWORD, SHARDED
from fixture.waiting import wait_until

SHARDS = 4
pytestmark = pytest.mark.cluster(shards=SHARDS)

GRANTS = [{"resource": "kv:bank/*", "actions": ["read"]}]
TASK = {"kind": "report", "payload": {"id": 10**30}, "backoff_ms": 5}
# The path, the first settings, and a change.
RESOURCES = [
    ("/auth/users/ann", {"password": PASSWORD}, {"max_token_ttl": "90m"}),
    ("/auth/roles/bank", {"grants": []}, {"grants": GRANTS}),
    ("/auth/limits/*", {"watches": 500}, {"watches": 600}),
    ("/auth/quotas/bank/", {"max_bytes": 5}, {"max_bytes": 6}),
    (f"/ns/{SHARDED}/auth/quotas/bank/", {"max_bytes": 5}, {"max_bytes": 6}),
    ("/queues/mail", {"dead_letter": "dead"}, {"max_attempts": 3}),
    (f"/ns/{SHARDED}/queues/mail", {}, {"max_attempts": 3}),
    ("/schedules/report", {"cron": "@yearly", "task": TASK}, {"overlap": "skip"}),
    ("/semaphores/pool", {"permits": 1}, {"permits": 2}),
    ("/barriers/start", {"parties": 2, "ttl": "1h"}, {"parties": 3}),
    ("/groups/readers", {"partitions": 4096}, {"revocation_ms": 5000}),
]


def status(client, method, path, body=None, headers=None):
    try:
        response = client.stream(method, path, body, headers)
    except StatusError as error:
        print(error)
        return error.status
    response.read()
    assert "Parley-Warning" not in response.headers
    return response.status


def run(cluster, *arguments):
    cluster.parley(*arguments, "--endpoints", cluster.url(cluster.voters[0]))


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def last_record(admin):
    return admin.get("/audit?here&max=1").json()["items"][0]


def check_edit(admin, method, path, change):
    shown = admin.get(path)
    condition = {"If-Match": shown.headers["ETag"]}
    assert status(admin, method, path, shown.json()) == 200
    assert status(admin, method, path, shown.json() | change, condition) == 200
    assert status(admin, method, path, shown.json(), condition) == 412
    assert change.items() <= admin.get(path).json().items()
    return condition


@pytest.mark.parametrize(("path", "first", "change"), RESOURCES)
def test_conditional_changes(cluster, path, first, change):
    admin = cluster.client(cluster.hosts[0], user=ADMIN)
    assert status(admin, "PUT", path, first, {"If-Match": "*"}) == 412
    assert status(admin, "PUT", path, first, {"If-Match": "unquoted"}) == 400
    assert status(admin, "PUT", path, first, {"If-None-Match": "*"}) == 201
    assert status(admin, "PUT", path, first, {"If-None-Match": "*"}) == 412
    stale = check_edit(admin, "PUT", path, change)
    assert status(admin, "DELETE", path, None, stale) == 412
    assert status(admin, "DELETE", path, None, {"If-Match": admin.get(path).headers["ETag"]}) == 200
    assert status(admin, "GET", path) == 404


def test_cluster_settings(cluster):
    admin = cluster.client(user=ADMIN)
    check_edit(admin, "PUT", f"/ns/{SHARDED}", {"max_bytes": 1 << 30})
    assert not admin.get(f"/ns/{SHARDED}").json()["pinned"]
    check_edit(admin, "PATCH", "/placement", {"repair_after_ms": 400_000})
    history = admin.request("PATCH", "/compaction?min_revisions=500").json()["history"]
    check_edit(admin, "PATCH", "/compaction", {"history": history | {"min_revisions": 600}})
    shown = admin.get("/auth")
    assert status(admin, "PUT", "/auth", shown.json(), {"If-Match": shown.headers["ETag"]}) == 200


def test_messages_do_not_change_the_tag(cluster):
    admin = cluster.client(user=ADMIN)
    admin.put("/queues/busy", {})
    tag = admin.get("/queues/busy").headers["ETag"]
    admin.post("/queues/busy", b"message")
    assert status(admin, "PUT", "/queues/busy", admin.get("/queues/busy").json(), {"If-Match": tag}) == 200


def test_concurrent_commands_lose_no_revocation(cluster):
    admin = cluster.client(user=ADMIN)
    roles = [f"team{number}" for number in range(6)]
    for role in roles:
        admin.put(f"/auth/roles/{role}", {"grants": []})
    admin.put("/auth/users/leaver", {"roles": roles})
    with ThreadPoolExecutor(len(roles)) as pool:
        list(pool.map(lambda role: run(cluster, "user", "revoke-role", "leaver", role), roles))
    assert admin.get("/auth/users/leaver").json()["roles"] == []


def test_maximum_lifetime_holds_on_every_api(cluster):
    admin = cluster.client(user=ADMIN)
    native, etcd, consul = (cluster.client(user=None, api=api) for api in ("native", "etcd", "consul"))
    admin.put("/auth/users/short", {"roles": ["admin"], "password": PASSWORD})
    tokens = [
        admin.post("/auth/tokens", {"user": "short"}).json()["token"],
        native.post("/auth/login", {"user": "short", "password": PASSWORD}).json()["token"],
    ]

    def statuses():
        calls = [
            (native, "GET", f"/ns/{SHARDED}/kv?count", None),
            (etcd, "POST", "/v3/kv/range", {"key": "YQ=="}),
            (consul, "GET", "/v1/catalog/services", None),
        ]
        return {status(*call, bearer(token)) for call in calls for token in tokens}

    assert statuses() == {200}
    run(cluster, "user", "set", "short", "--max-token-ttl", "2s")
    tokens.append(etcd.post("/v3/auth/authenticate", {"name": "short", "password": PASSWORD}).json()["token"])
    assert last_record(admin)["access"] == {"user": "short", "token": tokens[-1].split("-")[1]}
    wait_until("all tokens have expired", lambda: statuses() <= {401, 403})
    basic = {"Authorization": "Basic " + base64.b64encode(f"short:{PASSWORD}".encode()).decode()}
    assert status(native, "PUT", "/auth/users/short", {"password": "another password"}, basic) == 403


def test_bounded_etcd_token_is_not_renewed(cluster):
    admin = cluster.client(user=ADMIN)
    etcd = cluster.client(user=None, api="etcd")
    admin.put("/auth/users/hourly", {"roles": ["admin"], "password": PASSWORD, "max_token_ttl": "1h"})
    token = etcd.post("/v3/auth/authenticate", {"name": "hourly", "password": PASSWORD}).json()["token"]

    def raft_index():
        return int(json.load(etcd.stream("POST", "/v3/maintenance/status", {}, bearer(token)))["raftIndex"])

    before = raft_index()
    for _ in range(50):
        assert status(etcd, "POST", "/v3/kv/range", {"key": "YQ=="}, bearer(token)) == 200
    assert raft_index() - before < 10


def test_audit_log_names_what_was_granted(cluster):
    admin = cluster.client(user=ADMIN)
    admin.put("/auth/roles/treasury", {"grants": GRANTS})
    assert last_record(admin)["access"] == {"role": "treasury", "grants": GRANTS}
    admin.put("/auth/users/eve", {"roles": ["treasury"], "password": PASSWORD})
    assert last_record(admin)["access"] == {"user": "eve", "roles": ["treasury"], "password": "set"}
    token = admin.post("/auth/tokens", {"user": "eve"}).json()
    assert last_record(admin)["access"] == {"user": "eve", "token": token["id"], "expires_at": None}
    assert status(admin, "POST", "/auth/tokens", {"user": token["token"]}) == 404
    assert token["token"] not in json.dumps(last_record(admin))
    etcd = cluster.client(user=ADMIN, api="etcd")
    etcd.post("/v3/auth/role/grant", {"name": "treasury", "perm": {"permType": "WRITE", "key": "YQ=="}})
    assert last_record(admin)["access"]["grants"] == [{"resource": "kv:a", "actions": ["write"]}]


def recorded_changes(client, method):
    records = client.get("/audit?here&max=1000").json()["items"]
    return sum(record["method"] == method and record.get("changed", True) for record in records)


@pytest.mark.parametrize(("path", "first", "change"), RESOURCES)
def test_audit_log_tells_changes_from_repetitions(cluster, path, first, change):
    clients = [cluster.client(node, user=ADMIN) for node in cluster.nodes]
    admin = clients[-1]
    admin.put(path, first)
    shown = admin.get(path).json()
    before = sum(recorded_changes(client, "PUT") for client in clients)
    for body in [shown] * 5 + [shown | change] * 5:
        admin.put(path, body)
    # Each shard has its own copy of a quota.
    stores = SHARDS if path.startswith(f"/ns/{SHARDED}/auth/quotas") else 1
    assert sum(recorded_changes(client, "PUT") for client in clients) == before + stores
    admin.delete(path)


def test_audit_log_folds_repeated_settings(cluster):
    admin = cluster.client(user=ADMIN)
    for method, path in (("PUT", f"/ns/{SHARDED}"), ("PUT", "/auth"), ("PATCH", "/placement"), ("PATCH", "/compaction")):
        shown = admin.get(path).json()
        admin.request(method, path, shown)
        before = recorded_changes(admin, method), len(admin.get("/audit?here&max=1000").json()["items"])
        for _ in range(100):
            admin.request(method, path, shown)
        assert recorded_changes(admin, method) == before[0]
        assert len(admin.get("/audit?here&max=1000").json()["items"]) < before[1] + 50


def test_audit_log_has_one_of_concurrent_equal_changes(cluster):
    clients = [cluster.client(node, user=ADMIN) for node in cluster.voters]
    before = sum(recorded_changes(client, "PUT") for client in clients)
    with ThreadPoolExecutor(len(clients)) as pool:
        for permits in [1, 2] * 20:
            list(pool.map(lambda client, body: client.put("/semaphores/raced", body), clients, [{"permits": permits}] * 3))
    assert sum(recorded_changes(client, "PUT") for client in clients) == before + 40


def test_built_in_role_can_be_put_back(cluster):
    admin = cluster.client(user=ADMIN)
    assert status(admin, "PUT", "/auth/roles/admin", admin.get("/auth/roles/admin").json()) == 200
    assert status(admin, "PUT", "/auth/roles/admin", {"grants": GRANTS}) == 409


@pytest.mark.cluster(shards=4, threads=1)
def test_individually_placed_shards_can_be_put_back(cluster):
    def placement():
        return [admin.get(f"/ns/{shard}").json()[field] for shard in shards for field in ("nodes", "pinned", "replicas")]

    admin = cluster.client(user=ADMIN)
    # The moves make the cluster balance its leaders again.
    cluster.declare_fault()
    cluster.create_namespace("placed", replicas=1, shards=2)
    shards = [group["name"] for group in admin.get("/ns/placed").json()["groups"]]
    for shard, nodes in zip(shards, (cluster.voters, cluster.hosts[:1]), strict=True):
        admin.request("PATCH", f"/ns/{shard}", {"nodes": [node.name for node in nodes]})
        before = placement()
        check_edit(admin, "PUT", "/ns/placed", {"max_bytes": len(nodes) << 20})
        assert placement() == before
    shown = admin.get("/ns/placed").json()
    assert status(admin, "PUT", "/ns/placed", shown | {"replicas": 3}, {"If-Match": "*"}) == 409
    cluster.delete_namespace("placed")


def test_audit_log_omits_idle_polls(cluster):
    admin = cluster.client(user=ADMIN)
    admin.put("/queues/idle", {})
    for wait in ("0s", "200ms"):
        admin.post(f"/queues/idle/receive?wait={wait}")
        admin.post(f"/tasks/claim?worker=w&kinds=idle&wait={wait}")
    assert last_record(admin)["method"] == "PUT"
    admin.post("/queues/idle?delay=500ms", b"message")
    admin.post("/queues/idle/receive?wait=10s")
    assert last_record(admin)["route"] == "/queues/{queue}/receive"


# With more threads, the new namespace would start an event loop, whose descriptors stay.
@pytest.mark.cluster(shards=4, threads=1)
def test_owner_sees_only_its_namespace(cluster):
    admin = cluster.client(user=ADMIN)
    cluster.create_namespace("team", replicas=1)
    admin.put("/auth/roles/owner", {"grants": [{"resource": "team/*", "actions": ["admin"]}]})
    admin.put("/auth/users/owner", {"roles": ["owner"]})
    owner = bearer(admin.post("/auth/tokens", {"user": "owner"}).json()["token"])
    narrow = bearer(admin.post("/auth/tokens", {"user": "owner", "prefix": "team/kv:a"}).json()["token"])
    client = cluster.client(cluster.hosts[0], user=None)
    for query in ("", "?health"):
        listed = json.load(client.stream("GET", f"/ns{query}", headers=owner))
        assert [item["name"] for item in listed["items"]] == ["team"]
        for name, expected in (("team", 200), (SHARDED, 403), ("missing", 403)):
            assert status(client, "GET", f"/ns/{name}{query}", None, owner) == expected
        assert status(client, "GET", f"/ns{query}", None, narrow) == 403
        assert status(client, "GET", f"/ns{query}") == 401
    assert status(client, "PATCH", "/ns/team", {"max_bytes": 0}, owner | {"If-Match": "*"}) == 403
    cluster.delete_namespace("team")
