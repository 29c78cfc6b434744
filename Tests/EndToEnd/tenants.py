"""Tenant isolation, generated from the node's route table (its OpenAPI document). Used by tenants.sh.

One user fills every kind of resource with marked names and values. Other users then call every route with
guessed ids and names. They must see no marker that they did not send, and change nothing.

usage: tenants.py PORT ADMIN_TOKEN    prints each violation, then the numbers of routes and requests
"""

import http.client
import json
import re
import sys
from urllib.parse import parse_qsl, quote, urlencode

PORT, ADMIN = int(sys.argv[1]), sys.argv[2]
# The owner's names begin with NAME, and are sent as guesses. Its values are never sent by others.
NAME, VALUE = "zqname", "zqvalue"
KINDS = [
    "kv", "locks", "elections", "semaphores", "queues", "barriers", "groups", "tasks", "workers", "schedules",
    "participants", "events", "services", "topics",
]
ACTIONS = ["read", "write", "watch", "acquire"]
OWN = "own"

# A route or parameter that is in none of the tables below fails the test until it is classified.
PUBLIC_PATHS = [
    "spec", "livez", "readyz", "startupz", "help", "problems", "ui", "members", "faults", "snapshots", "ns",
]
NEUTRAL_PARAMETERS = [
    "abstraction", "ack", "action", "all", "at", "bookmarks", "by", "candidate", "capacity", "channel",
    "consistency", "consumer", "count", "delay", "delimiter", "delivery", "dry_run", "enabled", "end", "exclude",
    "explain", "final", "for", "forward", "from", "full", "generation", "generations", "here", "history", "hold",
    "force", "health", "passive",
    "if_absent", "if_rev", "keep", "keep_lease", "keys", "labels", "limit", "lock_delay", "max", "max_age",
    "max_bytes", "max_lag", "max_revisions", "member", "meta", "min_revision", "min_revisions", "mode", "move",
    "must_exist", "name", "node", "on_disconnect", "on_expire", "only", "op", "or", "order", "ordering", "owner",
    "parties", "partition", "partitions", "permits", "pretty", "prev", "priority", "redirect", "resource", "rev",
    "revision", "revocation", "scope", "since", "snapshot", "sort", "state", "strategy", "timeout", "to", "ttl",
    "confirm", "ns", "offset", "uncertainty", "value", "verbose", "visibility", "wait", "watch",
    "check", "note", "passing", "reason", "status", "tag",
]
VOLATILE = {"remaining_ms", "revision", "oldest_age_ms", "infection_ms"}

violations = []
count = 0


def call(token, method, target, body=None, headers=None):
    """Returns the status, the headers and the body; of a stream that holds something, its first line."""
    global count
    count += 1
    fields = {"Authorization": f"Bearer {token}", **(headers or {})}
    if body is not None and not isinstance(body, str):
        body, fields["Content-Type"] = json.dumps(body), "application/json"
    connection = http.client.HTTPConnection("127.0.0.1", PORT, timeout=20)
    connection.request(method, target, body and body.encode(), fields)
    response = connection.getresponse()
    content = response.readline() if "hold" in target else response.read()
    connection.close()
    return response.status, response.headers, content.decode(errors="replace")


def must(token, method, target, body=None, headers=None):
    status, fields, text = call(token, method, target, body, headers)
    if status >= 300:
        sys.exit(f"{method} {target}: {status} {text}")
    return json.loads(text) if "json" in fields.get("Content-Type", "") else text


def grant(resource, actions=ACTIONS, deny=False):
    return {"resource": resource, "actions": actions, "deny": deny}


def create_user(name, *roles):
    """Returns a token with only the first role."""
    names = [f"{name}{index}" for index in range(len(roles))]
    for role, grants in zip(names, roles):
        must(ADMIN, "PUT", f"/auth/roles/{role}", {"grants": grants})
    must(ADMIN, "PUT", f"/auth/users/{name}", {"roles": names})
    wide = must(ADMIN, "POST", "/auth/tokens", {"user": name})["token"]
    return must(wide, "POST", "/auth/tokens", {"roles": names[:1]})["token"]


def fill(token):
    """Creates every kind of resource. Returns the guesses by path and by parameter, and what shows the state."""

    def do(method, target, body=None, headers=None):
        return must(token, method, target, body, headers)

    lease = do("POST", f"/leases?ttl=1h&name={VALUE}&meta={VALUE}")["id"]
    empty = do("POST", f"/leases?ttl=1h&name={VALUE}")["id"]
    do("POST", f"/leases?ttl=1h&id={NAME}&meta={VALUE}")
    request = call(token, "PUT", f"/kv/{NAME}?lease={lease}", VALUE, {"Idempotency-Key": "k1"})[1]
    expiring = do("PUT", f"/kv/{NAME}/ttl?ttl=1h", VALUE)
    lock = do("POST", f"/locks/{NAME}/acquire?owner={VALUE}&lease={lease}")
    election = do("POST", f"/elections/{NAME}/campaign?candidate={VALUE}&value={VALUE}&ttl=1h")
    do("PUT", f"/semaphores/{NAME}?permits=2")
    permit = do("POST", f"/semaphores/{NAME}/acquire?owner={VALUE}&ttl=1h")
    do("PUT", f"/queues/{NAME}", {"visibility_ms": 3600000})
    do("POST", f"/queues/{NAME}?dedupe=d1", VALUE)
    do("POST", f"/queues/{NAME}", VALUE)
    receipt = call(token, "POST", f"/queues/{NAME}/receive")[1]["Parley-Receipt"]
    do("PUT", f"/topics/{NAME}/subscribers/{NAME}")
    do("POST", f"/topics/{NAME}/reply?offset={do('POST', f'/topics/{NAME}/request?wait=0s', VALUE)['offset']}", VALUE)
    do("PUT", f"/barriers/{NAME}?parties=2")
    do("PUT", f"/services/{NAME}/{NAME}", {"address": VALUE, "port": 80, "tags": [VALUE], "check": {"ttl_ms": 3600000}})
    do("PUT", f"/groups/{NAME}?partitions=2")
    member = do("POST", f"/groups/{NAME}/join?worker={VALUE}&ttl=1h")
    worker = do("PUT", f"/workers/{NAME}?ttl=1h&capacity=9&labels={VALUE}")
    new = {"kind": NAME, "payload": VALUE, "timeout_ms": 3600000}
    tasks = [do("POST", "/tasks", {**new, "dedupe": dedupe})["id"] for dedupe in ("d1", "d2")]
    claim = re.search(r'"token":(\d+)', call(token, "POST", f"/tasks/claim?worker={NAME}&kinds={NAME}")[2])
    do("PUT", f"/schedules/{NAME}", {"cron": "0 0 29 2 *", "task": {"kind": NAME, "payload": VALUE}})
    job = do("POST", "/jobs", {"split": {"range": [0, 10], "size": 5}, "combine": "sum"})["id"]
    part = re.search(r'"token":(\d+)', call(token, "POST", f"/jobs/{job}/parts/claim?worker={VALUE}")[2])
    participant = do("PUT", f"/participants/{NAME}?ttl=1h")
    do("PUT", f"/participants/{NAME}/state", {"secret": VALUE})
    messages = [
        do("POST", f"/messages/{NAME}?delivery={delivery}&channel={VALUE}&key={delivery}", VALUE)["id"]
        for delivery in ("reliable", "logged")
    ]
    event = do("POST", f"/events/{NAME}?ttl=10m", VALUE)["id"]
    made = must(ADMIN, "POST", "/auth/tokens", {"user": NAME, "name": VALUE})["id"]

    # An issuer's name belongs to no tenant: /auth/sso and the doctor show it.
    must(ADMIN, "PUT", "/auth/issuers/shared", {"url": f"http://127.0.0.1:{PORT}", "audience": VALUE})
    must(ADMIN, "PUT", f"/auth/bindings/{NAME}", {"issuer": "shared", "user": NAME, "claims": {"sub": VALUE}})

    leases = [lease, empty, NAME] + [it["lease"] for it in (expiring, election, permit, member, worker, participant)]
    requests = [request["Parley-Request-Id"], "key:k1"]
    paths = {kind: [NAME] for kind in [*KINDS, "inbox", "users", "limits", "quotas", "bindings"]}
    paths.update(leases=leases, requests=requests, tasks=tasks, jobs=[job], tokens=[made], roles=[f"{NAME}0"])
    paths.update(messages=[NAME, *messages], events=[NAME, event], issuers=["shared"])
    parameters = {name: [NAME] for name in ("prefix", "start", "kind", "kinds", "topic", "worker", "user", "service")}
    parameters.update(
        lease=leases,
        token=[lock["token"], election["token"], permit["token"], claim[1], part[1]],
        receipt=[receipt],
        id=[NAME, lease, *messages],
        upto=messages,
        key=[NAME, "reliable", "logged"],
        dedupe=["d1"],
        subject=[NAME, lease, *tasks],
        algorithm=["lease", "lock", "task", "job", "group"],
        after=[event, tasks[0]],
        cursor=[do("GET", f"/kv?prefix={NAME}&limit=1")["next"], do("GET", f"/tasks?kind={NAME}&limit=1")["next"]],
        fence=[f"{NAME}:{lock['token']}"],
    )
    views = [f"/{kind}/{NAME}" for kind in KINDS if kind not in ("tasks", "workers", "events")]
    views += [f"/kv?prefix={NAME}", f"/queues/{NAME}/peek", "/workers", f"/tasks?kind={NAME}", f"/jobs/{job}"]
    views += [f"/participants/{NAME}/state", f"/events?topic={NAME}", f"/events/{event}", f"/auth/tokens/{made}"]
    views += [f"/topics/{NAME}/messages", f"/topics/{NAME}/subscribers"]
    views += [f"/leases/{it}?keys" for it in leases] + [f"/messages/{it}" for it in messages]
    views += [f"/requests/{it}" for it in requests] + [f"/transitions?wait=0s&subject={NAME}"]
    return paths, parameters, views


def stable(value):
    if isinstance(value, dict):
        # Like a revision, the position after a page of events advances with all topics.
        volatile = VOLATILE | {"position"} if "items" in value else VOLATILE
        return {key: stable(it) for key, it in value.items() if key not in volatile}
    return [stable(it) for it in value] if isinstance(value, list) else value


def observe(token, views):
    """The owner's resources, read by the owner. That these reads succeed shows that the guesses are right."""
    state = {}
    for view in views:
        status, _, text = call(token, "GET", view)
        if status != 200:
            violations.append(f"the owner gets {status} for {view}: {text.strip()}")
        state[view] = [stable(json.loads(line)) if line.startswith("{") else line for line in text.splitlines()]
    return state


def probe(token, method, target, body=None, headers=None, must_fail=False):
    status, fields, text = call(token, method, target, body, headers)
    allowed = NAME in f"{target}{body}{headers}"
    if VALUE in f"{fields}{text}" or (NAME in f"{fields}{text}" and not allowed):
        violations.append(f"{method} {target} {body or ''} shows a marker: {text.strip()[:300]}")
    elif status >= 500 or (must_fail and status < 400):
        violations.append(f"{method} {target} {body or ''} gives {status}: {text.strip()[:300]}")
    return text


def operations(document):
    """Each route with the names of its query parameters, and its first example."""
    for pattern, item in document["paths"].items():
        for method, operation in item.items():
            if not isinstance(operation, dict) or "operationId" not in operation:
                continue
            names = []
            for parameter in item.get("parameters", []) + operation.get("parameters", []):
                if "$ref" in parameter:
                    parameter = document["components"]["parameters"][parameter["$ref"].split("/")[-1]]
                if parameter["in"] == "query":
                    names.append(parameter["name"])
            yield method.upper(), pattern, names, (operation.get("x-parley-examples") or [{}])[0]


def sweep(token, method, pattern, names, example, paths, parameters):
    """Calls a route for the caller's own resource and for each guess, also with a guess in each parameter."""
    query = dict(parse_qsl(example.get("target", "").partition("?")[2], keep_blank_values=True))
    if "wait" in query or pattern.endswith(("/watch", "/stream", "/transitions")):
        query["wait"] = "0s" if "raft" not in pattern else "1ms"
    query.update({name: "" for name in ("full", "keys") if name in names and "/kv" not in pattern})
    if pattern.endswith("/renew") and "ttl" in names:
        query["ttl"] = "2h"
    query.update({name: OWN for name in ("prefix", "kind", "kinds", "topic") if name in names and name in query})
    if "kinds" in names:
        query["kinds"] = OWN
    variants = [{}]
    for name in names:
        if name not in NEUTRAL_PARAMETERS and name not in parameters:
            violations.append(f"{method} {pattern}: classify the parameter {name}")
        variants += [{name: guess} for guess in parameters.get(name, [])]
    kind = pattern.partition("/{")[0].split("/")[-1]
    guesses = []
    if "{" in pattern and pattern.split("/")[1] not in PUBLIC_PATHS:
        guesses = paths.get(kind, [])
        if not guesses:
            violations.append(f"{method} {pattern}: the owner has no resource of this kind")
    for guess in [OWN, *guesses]:
        path = re.sub(r"\{\w+\}", quote(guess), pattern.replace("{part}", "0"))
        # An idempotency key names the caller's own request; an id is a valid name for a topic or a participant.
        is_foreign = guess not in (OWN, "key:k1") and not (method == "POST" and kind in ("events", "messages"))
        for variant in variants:
            if guess != OWN and variant.keys() - {"token", "receipt", "id", "upto"}:
                continue
            merged = {**query, **variant}
            if "lease" in variant:
                merged.pop("ttl", None)
            # The caller's own resources must not store a marker, which it would then see.
            if NAME in variant.values() and method != "GET" and kind in ("groups", "jobs", "messages"):
                continue
            target = f"{path}?{urlencode(merged)}".rstrip("?")
            must_fail = is_foreign or "lease" in variant
            probe(token, method, target, example.get("body"), example.get("headers"), must_fail)


def probe_bodies(token, paths, parameters):
    """References to the owner's resources in request bodies and headers."""
    put = {"put": {"key": OWN, "value": "1"}}
    steps = [{"get": {"key": NAME}}, {"get": {"prefix": NAME}}, {"delete": {"prefix": NAME}}]
    steps += [{"put": {"key": OWN, "value": "1", "lease": lease}} for lease in paths["leases"]]
    steps += [{"ack": {"queue": queue, "receipt": parameters["receipt"][0]}} for queue in (NAME, OWN)]
    steps += [{"publish": {"topic": NAME, "body": "x"}}, {"advance": {"topic": NAME, "subscriber": NAME, "offset": 1}}]
    bodies = [("/txn", {"then": [step]}) for step in steps]
    conditions = [{"key": NAME, "value": "x"}, {"lock": NAME, "token": 1}]
    conditions += [{"lease": lease, "exists": True} for lease in paths["leases"]]
    bodies += [("/txn", {"if": [condition], "then": [put]}) for condition in conditions]
    bodies += [("/tasks", {"kind": OWN, "after": [task]}) for task in paths["tasks"]]
    bodies += [("/tasks", {"kind": NAME}), ("/messages", {"to": NAME, "body": "x"})]
    bodies += [(f"/participants/{OWN}/step", {"send": [{"to": NAME, "body": "x"}]})]
    bodies += [("/messages/*", "x")]
    for target, body in bodies:
        text = probe(token, "POST", target, body, must_fail=True)
        if not re.search("permission_denied|receipt_expired", text):
            violations.append(f"POST {target} {body} is not denied: {text.strip()}")
    # Keys that deduplicate requests are not shared.
    for target, body, headers in [
        ("/tasks", {"kind": OWN, "dedupe": "d2"}, None),
        (f"/kv/{OWN}/count?op=incr", None, {"Idempotency-Key": "k1"}),
        (f"/messages/{OWN}?key=reliable", "x", None),
    ]:
        status, _, text = call(token, "POST", target, body, headers)
        if status >= 300 or json.loads(text).get("id") in paths["tasks"] + paths["messages"]:
            violations.append(f"POST {target} collides with the owner's request: {text.strip()}")


def prepare(token):
    """The caller's own resources, through which it tries to reach the owner's."""
    for target in ("semaphores/own?permits=99", "barriers/own?parties=2", "groups/own", "participants/own?ttl=1h"):
        must(token, "PUT", f"/{target}")
    must(token, "POST", f"/queues/{OWN}", "x")


def main():
    leases = grant("leases", ["acquire"])
    cluster = grant("cluster", ["read"])
    owner = create_user(NAME, [grant(f"{kind}:{NAME}*") for kind in KINDS] + [grant("jobs"), leases, cluster])
    others = [
        # One has only its own names. The other has all but the owner's, by a token without the denying role.
        create_user("neighbour", [grant(f"{kind}:{OWN}*") for kind in KINDS] + [leases, cluster]),
        create_user(
            "denied",
            [grant(kind) for kind in KINDS] + [leases, cluster],
            [grant(f"{kind}:{NAME}*", deny=True) for kind in KINDS],
        ),
    ]
    paths, parameters, views = fill(owner)
    before = observe(owner, views)
    routes = list(operations(must(ADMIN, "GET", "/openapi.json")))
    for token in others:
        prepare(token)
        probe_bodies(token, paths, parameters)
        # Deletions come after the requests that need the caller's resources, and logout last.
        for route in sorted(routes, key=lambda route: (route[1] == "/auth/logout", route[0] == "DELETE")):
            sweep(token, *route, paths, parameters)
    after = observe(owner, views)
    violations.extend(f"{view} changed: {before[view]} -> {after[view]}" for view in views if before[view] != after[view])
    if json.loads(call(owner, "GET", f"/inbox/{NAME}?ack=none")[2]).get("depth") != 2:
        violations.append("the owner's inbox changed")
    print("\n".join([*dict.fromkeys(violations), f"{len(routes)} routes, {count} requests"]))


main()
