"""Calls every operation of a new three-node cluster, successfully and with errors. Used by openapi-responses.sh.

usage: openapi_scenario.py PORT    the nodes listen on PORT and the next two ports, and one with a secret on the fourth
"""

import os
import re
import sys
import time

from openapi_validator import Client
from production.fixture.issuer import AUDIENCE, Issuer

MIN_ERROR_CODES = 60
NDJSON = {"Accept": "application/x-ndjson"}
JSON = {"Accept": "application/json"}
PORT = int(sys.argv[1])
call = Client(PORT)
OPERATIONS = [operation for item in call.document["paths"].values() for operation in item.values()]


def run_example(example, **changes):
    example = {**example, **changes}
    body = example["body"].encode() if "body" in example else None
    call(f"{example['method']} {example['target']}", body, example["status"], example.get("headers"))


def examples():
    """Runs the document's examples, and the first of each operation again with an unknown parameter."""
    for operation in OPERATIONS:
        first = operation["x-parley-examples"][0]
        run_example(first, target=first["target"].partition("?")[0] + "?unknown=1", status=[400])
        if operation["operationId"] != "bootstrap":
            for example in operation["x-parley-examples"]:
                run_example(example)


def keys():
    first = call("PUT /kv/s/a?explain", b"1", headers={"Content-Type": "text/plain"})["revision"]
    call("GET /kv/s/a")
    call("PUT /kv/s/a?prev&ttl=1m", b"\xff")
    call("POST /kv/s/n?op=incr&explain")
    call("PUT /kv/s/%FF", b"2")
    for query in ("meta", "history&limit=1", f"meta&rev={first}"):
        call(f"GET /kv/s/a?{query}")
    call("GET /kv/s/a?after=999999", status=[304, 400])
    call("GET /kv?prefix=s/&limit=2")
    call("DELETE /kv/s/n?prev&explain")
    call(f"GET /diff?prefix=s/&from={first}")
    call(f"GET /watch?prefix=s/&from={first}&prev&wait=200ms")
    call("GET /watch?prefix=s/&snapshot&wait=200ms")
    call("PUT /kv/s/once", b"1", headers={"Idempotency-Key": "once"})
    call("GET /requests/key:once")
    call("PUT /kv/s/once", b"2", [422], {"Idempotency-Key": "once"})
    call("PUT /kv/s/a?if_absent", b"1", [409, 412])
    call("PUT /kv/s/a?if_rev=1", b"1", [412])
    call("GET /kv/s/missing", status=[404])
    call("GET /kv/s/missing", status=[404], headers={"Accept": "text/plain"})
    call("GET /kv/s/a?rev=99999999", status=[400])
    call("GET /kv/s/a?timeout=soon", status=[400])
    call("GET /kv/" + "k" * 65434, status=[400])
    call("POST /kv/s/a?op=incr", status=[422])
    call("POST /txn", b"{", [400], {"Content-Type": "application/json"})
    call("PUT /kv/s/a", b"1", [415], {"Content-Encoding": "gzip"})
    call("PUT /kv/s/a", b"1", [403], {"Origin": "http://other.example"})
    call("POST /compact?keep=1")
    call(f"GET /kv/s/a?rev={first}", status=[410])


def locks():
    call("POST /leases?ttl=1m&id=s&meta=m&lock_delay=1s")
    call("POST /leases?ttl=1m&id=s", status=[409])
    call("PUT /kv/s/leased?lease=s", b"1")
    call("POST /leases?ttl=1s&hold")
    call("POST /leases?ttl=2s&id=held")
    call("GET /leases/held/hold")
    call("PUT /semaphores/s?permits=2")
    for base, acquire, release in (
        ("/locks/s", "acquire?owner=a", "release"),
        ("/elections/s", "campaign?candidate=a&value=v", "resign"),
        ("/semaphores/s", "acquire?owner=a&permits=2", "release"),
    ):
        token = call(f"POST {base}/{acquire}&lease=s")["token"]
        call(f"POST {base}/{acquire}", status=[409])
        call(f"GET {base}")
        call(f"GET {base.removesuffix('/s')}")
        call("GET /leases/s?keys")
        call(f"POST {base}/renew?token={token}")
        if base == "/locks/s":
            call(f"GET {base}/check?token={token}")
        if base == "/elections/s":
            call(f"POST {base}/proclaim?token={token}&value=w")
        if base != "/semaphores/s":
            call(f"GET {base}/watch?max=1")
        call(f"POST {base}/{release}?token={token}")
        call(f"POST {base}/{acquire}&ttl=1s&hold")
    call("POST /locks/broken/acquire?mode=read")
    call("GET /locks/broken")
    call("DELETE /locks/broken")
    call("GET /leases")


def queues():
    call("PUT /queues/s", {"max_length": 2})
    call("POST /queues/s", b"a")
    call("POST /queues/s", b"\xff")
    call("POST /queues/s", b"c", [429])
    call("PUT /queues/s", {"order": "priority"}, [409])
    first, second = call("POST /queues/s/receive?max=2", headers=JSON)["items"]
    call(f"POST /queues/s/extend?receipt={first['receipt']}&visibility=1m")
    call(f"POST /queues/s/ack?receipt={first['receipt']}")
    call(f"POST /queues/s/nack?receipt={second['receipt']}")
    call("GET /queues/s/peek")
    call("GET /queues")
    call("GET /queues/missing", status=[404])


def topics():
    call("PUT /topics/s", {"max_bytes": 1024})
    call("PUT /topics/s/subscribers/a")
    for _ in range(10):
        call("POST /topics/s", b"\xff")
    offset = call("POST /topics/s/request?wait=0s", b"ping", [202])["offset"]
    call(f"GET /topics/s/reply?offset={offset}", status=[202])
    for status in (201, 200):
        call(f"POST /topics/s/reply?offset={offset}", b"pong", [status])
    call(f"GET /topics/s/reply?offset={offset}")
    call("GET /topics/s/subscribers")
    page = call("GET /topics/s/subscribers/a/messages")
    advance = {"topic": "s", "subscriber": "a", "after": page["after"], "offset": page["offset"]}
    for status in (200, 409):
        call("POST /txn", {"then": [{"advance": advance}, {"publish": {"topic": "s", "body": "x"}}]}, [status])
    call("GET /topics/s/subscribers/missing", status=[404])
    call("GET /topics/missing", status=[404])


def tasks():
    call("PUT /workers/s?labels=gpu")
    call("PUT /workers/held?ttl=1s&hold")
    for report, body in (("complete", b"42"), ("fail", b"no"), ("release", None)):
        call("POST /tasks", {"kind": report, "payload": {"n": 1}, "labels": ["gpu"]})
        claim = call(f"POST /tasks/claim?worker=s&kinds={report}")
        task, token = f"/tasks/{claim['id']}", claim["token"]
        call("GET /workers")
        call(f"POST {task}/heartbeat?token={token + 1}", status=[409])
        call(f"POST {task}/heartbeat?token={token}")
        call(f"POST {task}/progress?token={token}", b"half")
        call(f"GET {task}")
        call(f"POST {task}/{report}?token={token}", body)
        call(f"GET {task}")
        call(f"DELETE {task}", status=[409 if report == "complete" else 200])
        call(f"POST {task}/retry", status=[409 if report == "complete" else 200])
    call("GET /tasks")
    call("GET /tasks/watch?wait=0s")
    call("POST /tasks", {"tasks": [{"kind": "k", "name": "a", "after": ["a"]}]}, [422])
    call("DELETE /workers/missing", status=[404])
    call("PUT /schedules/s", {"cron": "@yearly", "task": {"kind": "k"}})
    call("PUT /schedules/s", {"cron": "0 0 31 2 *", "task": {"kind": "k"}}, [422])
    for verb in ("pause", "trigger", "resume"):
        call(f"POST /schedules/s/{verb}")
    call("POST /tasks/retry")
    call("POST /tasks/cancel", status=[400])
    call("GET /schedules")
    call("GET /schedules/missing", status=[404])


def jobs():
    job = "/jobs/" + call("POST /jobs", {"split": {"range": [0, 3]}, "combine": "sum"})["id"]
    for report, body in (("/release", None), ("/fail", b"no"), ("", b"1")):
        claim = call(f"POST {job}/parts/claim?worker=s")
        part, token = f"{job}/parts/{claim['part']}", claim["token"]
        call(f"POST {part}/heartbeat?token={token}")
        call(f"POST {part}?token={token}", b'"text"', [422])
        call(f"POST {part}{report}?token={token}", body)
    call(f"POST {part}?token={token + 1}", b"1", [409])
    call(f"POST {job}/parts/9?token={token}", b"1", [404])
    call(f"GET {job}")
    call(f"DELETE {job}")
    call(f"POST {job}/parts/claim?worker=s", status=[409])
    call("GET /jobs")


def groups_and_barriers():
    call("PUT /groups/s?partitions=2")
    joined = call("POST /groups/s/join?worker=a")
    call(f"GET /groups/s/check?partition=0&token={joined['tokens'][0]}")
    call(f"POST /groups/s/sync?worker=a&generation={joined['generation']}")
    leaving = call("POST /groups/s/join?worker=c")
    call(f"POST /groups/s/leave?worker=c&lease={leaving['lease']}")
    call("POST /groups/s/join?worker=b&ttl=1s&hold")
    call("GET /groups/s")
    call("GET /groups")
    call("PUT /groups/s?partitions=3", status=[409])
    call("GET /groups/s/assignment?worker=missing", status=[404])
    call("GET /groups/s/assignment?worker=a&lease=other", status=[409])
    call("DELETE /groups/s")
    call("POST /barriers/s/arrive?member=a&parties=2&lease=s")
    call("GET /barriers/s")
    call("POST /barriers/s/leave?member=b", status=[409])
    call("DELETE /leases/s")
    call("POST /barriers/s/arrive?member=b", status=[409])
    call("GET /barriers")
    call("GET /barriers/missing", status=[404])


def messages():
    call("PUT /participants/s?ttl=5m")
    call("PUT /participants/held?ttl=1s&hold")
    call("PUT /participants/s/state", {"n": 1}, port=PORT + 1)
    call("GET /participants/s/state")
    call("GET /participants")
    sent = call("POST /messages/s?wait=ack&timeout=100ms", b"a", port=PORT + 1)
    call(f"GET /messages/{sent['id']}", port=PORT + 1)
    call("POST /messages/s?delivery=logged", b"\xff")
    call("POST /messages/missing", b"a", [404])
    call("POST /state/snapshot")
    call("GET /inbox/s?wait=5s", port=PORT + 2)
    call("GET /inbox/s/stream?wait=0s")
    call("GET /events/" + call("POST /events/s", b"a")["id"])
    call("GET /events")
    call("GET /events?wait=0s")
    call("GET /events?wait=0s&after=1-1-1")
    call("GET /state?watch&wait=0s")
    call("GET /transitions?wait=0s", headers={"Accept": "text/event-stream"})


def cluster():
    fault = call("PUT /faults/links/n1/n2?ttl=1m", {"delay_ms": 1})["id"]
    call("GET /faults")
    call("GET /doctor")
    call("GET /health")
    call(f"DELETE /faults/{fault}")
    snapshot = call("POST /snapshots")["id"]
    call("GET /snapshots")
    call(f"GET /snapshots/{snapshot}", status=[206], headers={"Range": "bytes=0-9"})
    call(f"GET /snapshots/{snapshot}", status=[416], headers={"Range": "bytes=999999999-"})
    leader = int(call("GET /leader")["name"][1:])
    follower = leader % 3 + 1
    call("PUT /kv/s/a?forward=never", b"1", [421], port=PORT + follower - 1)
    call("PUT /kv/s/a?redirect", b"1", [307], port=PORT + follower - 1)
    call("GET /leader?here", status=[503], port=PORT + follower - 1)
    call("GET /members", port=PORT + leader - 1)
    call("GET /help/missing", status=[404])
    call(f"POST /members/n{follower}/demote?wait=30s")
    call("PUT /members?wait=30s", {"members": [{"name": f"n{n}", "role": "voter"} for n in (1, 2, 3)]})
    call("POST /members", {"name": "n4", "peer_url": f"http://127.0.0.1:{PORT + 3}", "role": "learner"})
    call("DELETE /members/n4?wait=0s")


def namespaces():
    call("PUT /ns/scenario", {"nodes": ["n1"]})
    call("PUT /ns/scenario", {"replicas": 3}, [409])
    call("PUT /ns/other", {"replicas": 2}, [422])
    call("GET /ns/other", status=[404])
    # A change is rejected until the namespace has been created.
    for _ in range(100):
        if call("GET /ns/scenario")["state"] == "ready":
            break
        time.sleep(0.1)
    call("PATCH /ns/scenario", {"replicas": 1})
    call("PATCH /members/n1", {"drain": False})
    call("PATCH /placement", {"paused": False})
    call("GET /placement")
    call("DELETE /ns/scenario?confirm=scenario")
    call("PUT /ns/sharded", {"shards": 2, "depth": 1})
    call("GET /ns/sharded")
    call("DELETE /ns/sharded?confirm=sharded")
    # With two replicas, the namespace can lose its quorum while the cluster keeps one.
    call("PATCH /members/n3", {"drain": True})
    call("POST /ns/restored/restore", status=[403])
    call("POST /ns/restored/restore?dry_run", {"upload": True, "shards": 2})
    call("POST /ns/restored/restore", {"upload": True, "source": "default"})
    backup = call.exchange(PORT, "GET", "/snapshots/latest", None, {})[1]
    part = 1 << 20
    for offset in range(0, len(backup), part):
        final = str(offset + part >= len(backup)).lower()
        call(f"PUT /ns/restored/restore/0?offset={offset}&final={final}", backup[offset : offset + part])
    for _ in range(300):
        if call("GET /ns/restored/restore")["state"] == "done":
            break
        time.sleep(0.1)
    call("POST /ns/restored/restore", {"upload": True}, [409])
    call("POST /ns/restored/recover", status=[409])
    call("POST /faults/partition?ttl=30s", {"groups": [["n1", "n3"], ["n2"]]})
    for _ in range(100):
        if "shards" in call("POST /ns/restored/recover?dry_run", status=[200, 409, 503]):
            break
        time.sleep(0.1)
    call("DELETE /faults")
    call("PATCH /members/n3", {"drain": False})
    call("DELETE /ns/restored?confirm=restored")


def services() -> None:
    call("GET /services/web/web-1")
    call("GET /services/web")
    call("GET /services")
    call("POST /services/web/web-1/fail")
    call("POST /services/web/web-1/pass?check=absent", status=[404])
    call("PUT /services/web/x", {"address": "a", "check": {"tcp": f"127.0.0.1:{PORT}"}}, [403])
    call("PUT /services/web/x", {}, [422])


def users():
    call.headers = {"Authorization": "Bearer " + call("POST /auth/bootstrap", {})["token"]}
    call("POST /auth/bootstrap", {}, [409])
    call("PUT /auth/roles/r", {"grants": [{"resource": "kv:s/*", "actions": ["read"]}]})
    call("PUT /auth/users/u", {"password": "a long password", "roles": ["r"]})
    call("PUT /auth/limits/u", {"requests_per_s": 1000})
    call("PUT /auth/quotas/q/?max_bytes=1")
    call("PUT /kv/q/a", b"too large", [507])
    call("PUT /auth?enabled=true")
    token = call("POST /auth/tokens", {"user": "u", "roles": ["r"], "prefix": "kv:s/", "ttl": "1h"})
    for path in ("users", "users/u", "roles", "roles/r", "limits", "limits/u", "quotas", "quotas/q/", "tokens", "whoami"):
        call(f"GET /auth/{path}")
    call("GET /auth/owners")
    call("POST /auth/txn", {"writes": [{"kind": "limits", "name": "*", "delete": True}]})
    call("POST /auth/txn", {"writes": [{"kind": "role", "name": "r", "delete": True, "if_match": '"1"'}]}, [412])
    call(f"GET /auth/tokens/{token['id']}")
    call("GET /auth/roles/missing", status=[404])
    call("DELETE /auth/roles/r", status=[409])
    call("DELETE /auth/users/root", status=[409])
    # Every protected operation rejects an invalid token, and most reject a user with few permissions.
    for operation in OPERATIONS:
        example, right = operation["x-parley-examples"][0], operation["x-parley-right"]
        headers = example.get("headers", {})
        if right != "none" and operation["operationId"] != "login":
            run_example(example, status=[401], headers={**headers, "Authorization": "Bearer invalid"})
        if re.match("write|acquire|admin", right):
            run_example(example, status=[403], headers={**headers, "Authorization": f"Bearer {token['token']}"})
    call("GET /audit")
    call("GET /audit?wait=0s", headers=NDJSON)
    call(f"DELETE /auth/tokens/{token['id']}")
    administrator, call.headers = call.headers, {}
    login = call("POST /auth/login", {"user": "u", "password": "a long password"})
    call("POST /auth/logout", headers={"Authorization": f"Bearer {login['token']}"})
    call.headers = administrator
    call("POST /auth/users/u/suspend")
    call("GET /auth/users/u")
    call("POST /auth/users/u/resume")
    call("DELETE /auth/users/u")
    call("DELETE /auth/roles/r")


def identities() -> None:
    with Issuer() as issuer:
        call("PUT /auth/issuers/i", {"url": issuer.url, "audience": AUDIENCE, "client_id": "c"})
        call("PUT /auth/bindings/b", {"issuer": "i", "user_claim": "email", "groups": {"developers": ["admin"]}})
        call("POST /auth/jwt", {"jwt": issuer.token(**issuer.person)})
        call("POST /auth/sso", issuer.sign_on("i", "c"))
        for path in ("issuers", "issuers/i", "bindings", "bindings/b", "sso"):
            call(f"GET /auth/{path}")
        call(f"POST /auth/users/{issuer.person['email']}/relink", {"subject": "new"})
        call("DELETE /auth/bindings/b")
        call("DELETE /auth/issuers/i")


def joining() -> None:
    port, key = PORT + 3, {"public_key": os.environ["PUBLIC_KEY"]}
    call.headers = {"Authorization": f"Bearer {os.environ['SECRET_ROOT_TOKEN']}"}
    call("GET /ca?history", port=port)
    call.headers = {"Authorization": "Bearer " + call("POST /auth/join-tokens", {}, port=port)["token"]}
    call("POST /join/certificate", key, [404], port=port)
    call("POST /join", {"name": "n5", "peer_url": f"https://127.0.0.1:{PORT + 4}", **key}, port=port)
    call("POST /join/certificate", key, port=port)


def main():
    try:
        steps = (examples, keys, locks, queues, tasks, jobs, groups_and_barriers, messages, cluster, namespaces)
        for step in (*steps, topics, services, users, identities, joining):
            step()
    finally:
        for failure in dict.fromkeys(call.failures):
            print(failure)
    names = {operation["operationId"] for operation in OPERATIONS}
    print(
        f"{call.responses} responses; of {len(names)} operations, {len(call.succeeded)} succeeded and "
        f"{len(call.rejected)} were rejected, with {len(call.codes)} error codes"
    )
    uncovered = sorted(names - (call.succeeded & call.rejected))
    if uncovered:
        print("without both a success and an error response; extend this scenario:", *uncovered)
    if len(call.codes) < MIN_ERROR_CODES:
        print(f"fewer than {MIN_ERROR_CODES} error codes")
    return bool(call.failures or uncovered or len(call.codes) < MIN_ERROR_CODES)


if __name__ == "__main__":
    sys.exit(main())
