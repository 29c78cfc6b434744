"""Any node says who changed a key, and nobody sends or holds in another's name."""

import base64
import json
from http import HTTPStatus

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN, SHARDED, USER

pytestmark = pytest.mark.cluster(hosts=1, shards=4)
# More than a record names.
MANY = 30


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def changes(cluster, key, namespace="default"):
    """Returns the user and the call of each change, on which all nodes must agree."""
    lists = [cluster.client(node, ADMIN).get(f"/audit?key={key}&ns={namespace}").json() for node in cluster.nodes]
    assert all(found["items"] == lists[0]["items"] for found in lists)
    assert all("since" in node for found in lists for node in found["nodes"])
    return [(item["user"], item["route"] or item["name"]) for item in lists[0]["items"]]


def test_every_api_leaves_the_author_of_a_key(cluster):
    key = "app/authors/key"
    keys = [f"app/authors/{number}" for number in range(MANY)] + [key]
    first, second, third = cluster.voters
    cluster.client(first).put(f"/kv/{key}", b"1")
    cluster.client(second, ADMIN).post("/txn", {"then": [{"put": {"key": name, "value": "2"}} for name in keys]})
    cluster.client(third).post("/kv", "".join(json.dumps({"key": name, "value": "3"}) + "\n" for name in keys).encode())
    cluster.client(first, api="etcd").post("/v3/kv/put", {"key": encoded(key), "value": encoded("4")})
    puts = [{"request_put": {"key": encoded(name)}} for name in keys]
    cluster.client(second, api="etcd").post("/v3/kv/txn", {"success": puts})
    cluster.client(third, api="consul").put(f"/v1/kv/{key}", b"6")
    sets = [{"KV": {"Verb": "set", "Key": name, "Value": encoded("7")}} for name in keys]
    cluster.client(first, api="consul").put("/v1/txn", json.dumps(sets).encode())
    cluster.client(cluster.hosts[0]).delete("/kv?prefix=app/authors/")
    calls = ["/kv/{key...}", "/txn", "/kv", "/v3/kv/put", "/v3/kv/txn", f"/v1/kv/{key}", "/v1/txn", "/kv"]
    assert changes(cluster, key) == [(ADMIN if call == "/txn" else USER, call) for call in calls]
    assert changes(cluster, "app/unwritten") == []


def test_a_branch_that_is_not_taken_changes_nothing(cluster):
    def put(name):
        return [{"put": {"key": name, "value": "1"}}]

    condition = [{"key": "app/none", "absent": True}]
    cluster.client().post("/txn", {"if": condition, "then": put("app/taken"), "else": put("app/skipped")})
    skipped = [{"request_put": {"key": encoded("app/skipped")}}]
    cluster.client(api="etcd").post("/v3/kv/txn", {"failure": skipped})
    assert changes(cluster, "app/taken") == [(USER, "/txn")]
    assert changes(cluster, "app/skipped") == []


def test_revoking_a_lease_changes_its_keys(cluster):
    admin = cluster.client(cluster.voters[1], ADMIN)
    lease = admin.post("/leases?ttl=1m").json()["id"]
    admin.put(f"/kv/app/leased?lease={lease}", b"1")
    admin.delete(f"/leases/{lease}")
    assert [route.split("/")[1] for _, route in changes(cluster, "app/leased")] == ["kv", "leases"]


def test_a_key_belongs_to_its_namespace(cluster):
    cluster.client(cluster.hosts[0]).put(f"/ns/{SHARDED}/kv/app/same", b"1")
    cluster.client(user=ADMIN).put("/kv/app/same", b"1")
    cluster.client(cluster.voters[1]).delete(f"/ns/{SHARDED}/kv?prefix=app/same")
    assert changes(cluster, "app/same", SHARDED) == [(USER, "/kv/{key...}"), (USER, "/kv")]
    command = ["audit", "--key=app/same", "--json", f"--endpoints={cluster.url(cluster.voters[2])}"]
    for options, users in ([], [ADMIN]), ([f"--ns={SHARDED}"], [USER, USER]):
        assert [item["user"] for item in json.loads(cluster.parley(*command, *options))["items"]] == users


def test_a_sender_needs_its_name(cluster):
    admin = cluster.client(user=ADMIN)
    grants = [{"resource": "participants", "actions": ["write"]}, {"resource": "participants:own", "actions": ["acquire"]}]
    admin.put("/auth/roles/sender", {"grants": grants})
    admin.put("/auth/users/sender", {"roles": ["sender"]})
    client = cluster.client(token=admin.post("/auth/tokens", {"user": "sender"}).json()["token"])
    inbox = f"/messages/{cluster.voters[1].name}"
    for path in f"{inbox}?ttl=1s", f"{inbox}?delivery=logged", "/broadcast?abstraction=atomic":
        # A large body is parsed only after a first check.
        for body in b"x", b"x" * 60_000:
            client.post(f"{path}&from=own", body)
            with pytest.raises(StatusError) as denial:
                client.post(f"{path}&from=other", body)
            assert denial.value.status == HTTPStatus.FORBIDDEN


def test_a_holder_shows_its_user(cluster):
    admin = cluster.client(user=ADMIN)
    grants = [{"resource": resource, "actions": ["acquire"]} for resource in ("locks", "leases:team/*")]
    admin.put("/auth/roles/holder", {"grants": grants})
    admin.put("/auth/users/holder", {"roles": ["holder"]})
    client = cluster.client(token=admin.post("/auth/tokens", {"user": "holder"}).json()["token"])
    admin.post("/leases?id=team/shared&ttl=1m")
    for prefix in "", f"/ns/{SHARDED}":
        cluster.client(cluster.hosts[0], ADMIN).post(f"{prefix}/locks/relayed/acquire?ttl=1m")
        assert admin.get(f"{prefix}/locks/relayed").json()["holder"]["user"] == ADMIN
    client.post(f"/locks/own/acquire?owner={ADMIN}&ttl=1m")
    client.post(f"/locks/shared/acquire?owner={ADMIN}&lease=team/shared")
    assert admin.get("/locks/own").json()["holder"]["user"] == "holder"
    assert admin.get("/locks/shared").json()["holder"].get("user") is None


def test_a_list_names_the_node_that_is_down(cluster):
    down = cluster.hosts[0]
    cluster.kill(down)
    nodes = cluster.client(user=ADMIN).get("/audit").json()["nodes"]
    assert [node["name"] for node in nodes if "missing" in node] == [down.name]
