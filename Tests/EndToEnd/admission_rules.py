"""The rules of admission.sh. Prints a line for each rule and way in: its name, the expected result and the actual one.

usage: admission_rules.py NATIVE-PORT ETCD-PORT CONSUL-PORT RELAY-PORT, with the administrator's PARLEY_AUTH_TOKEN
"""

import base64
import http.client
import itertools
import json
import os
import sys
import time
from urllib.parse import quote

NATIVE, ETCD, CONSUL, RELAY = map(int, sys.argv[1:])
ROOT = os.environ["PARLEY_AUTH_TOKEN"]
MAX_KEY, MAX_VALUE = 65_433, 3 << 19
# A client with this limit owes minutes after one such value, however slow the machine is.
BYTE_LIMIT, LARGE = 2_000, b"x" * 400_000
numbers = itertools.count()


class Call:
    """A request on a connection of its own, which stays open until close()."""

    def __init__(self, port, token, method, path, body=None):
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        if isinstance(body, (dict, list)):
            body = json.dumps(body).encode()
            headers["Content-Type"] = "application/json"
        if path.endswith("/kv"):
            headers["Accept"] = "application/x-ndjson"
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        self.connection.request(method, path, body, headers)
        self.response = None

    def head(self):
        self.response = self.response or self.connection.getresponse()
        return self.response

    def close(self):
        self.connection.close()

    def body(self):
        body = self.head().read()
        self.close()
        assert self.response.status < 300, (self.response.status, body[:300])
        return body

    def json(self):
        return json.loads(self.body())

    def verdict(self, stream=False):
        """Translates each API's errors to common words. A stream is read up to its first error or event."""
        response = self.head()
        text = b""
        for line in response if stream else [response.read()]:
            text += line
            if b'"canceled"' in line or b'"events"' in line:
                break
        self.close()
        words = {
            "limited": (b"rate_limited", b"too many", b"rate limit"),
            "unknown": (b"unauthenticated", b"name is empty", b"invalid auth token", b"ACL not", b"has no token"),
            "denied": (b"permission_denied", b"ermission denied"),
        }
        for verdict, phrases in words.items():
            if any(phrase in text for phrase in phrases):
                return verdict
        return "ok" if response.status < 300 or response.status == 404 else f"{response.status} {text[:200]}"


def b64(data):
    return base64.b64encode(data).decode()


def admin(method, path, body=None):
    result = Call(NATIVE, ROOT, method, path, body).json()
    # A linearizable read makes the relay apply the change too.
    Call(RELAY, ROOT, "GET", "/kv/none").verdict()
    return result


def eventually(probe, expected):
    deadline = time.monotonic() + 15
    while (result := probe()) != expected and time.monotonic() < deadline:
        time.sleep(0.05)
    return result


class Native:
    slot = "watches"

    def __init__(self, name, port):
        self.name = name
        self.node = port

    def call(self, token, method, path, body=None):
        return Call(self.node, token, method, "/ns/shop" + path, body)

    def put(self, token, key, value=b"v"):
        return self.call(token, "PUT", "/kv/" + quote(key), value)

    def get(self, token, key):
        return self.call(token, "GET", "/kv/" + quote(key))

    def value(self, key):
        return self.get(ROOT, key).body()

    def follow(self, token, key):
        call = self.call(token, "GET", "/watch?key=" + quote(key))
        call.head()
        return call

    def probe(self, token):
        return Call(self.node, token, "GET", "/livez")

    def renewals(self, token):
        """Acquires something, and returns the calls that keep or release it."""
        name = f"n{next(numbers)}"
        repeated = [
            ("PUT", f"/kv/app/{name}?ttl=9m", b"v"),
            ("PUT", f"/services/web/{name}", {"address": "127.0.0.1", "port": 80, "check": {"ttl_ms": 540_000}}),
        ]
        for request in [("POST", f"/leases?ttl=9m&id={name}"), *repeated]:
            self.call(token, *request).body()
        return [*repeated, ("POST", f"/leases/{name}/renew"), ("DELETE", f"/leases/{name}")]

    def false_renewal(self, token):
        return self.call(token, "PUT", "/kv/app/new?ttl=9m", b"v")

    def delete_tree(self, token):
        return self.call(token, "POST", "/txn", {"then": [{"delete": {"prefix": "app/t/"}}]})

    def fail_condition(self, token):
        put = {"put": {"key": "app/k", "value": "v"}}
        return self.call(token, "POST", "/txn", {"if": [{"key": "app/k", "exists": False}], "then": [put], "else": []})


class Etcd:
    name, node, slot = "etcd", NATIVE, "watches"

    def call(self, token, path, body):
        return Call(ETCD, token, "POST", "/v3" + path, body)

    def put(self, token, key, value=b"v"):
        return self.call(token, "/kv/put", {"key": b64(key), "value": b64(value)})

    def get(self, token, key):
        return self.call(token, "/kv/range", {"key": b64(key)})

    def value(self, key):
        return base64.b64decode(self.get(ROOT, key).json()["kvs"][0].get("value", ""))

    def follow(self, token, key):
        call = self.call(token, "/watch", {"create_request": {"key": b64(key)}})
        call.head()
        return call

    def probe(self, token):
        return self.call(token, "/maintenance/status", {})

    def renewals(self, token):
        lease = self.call(token, "/lease/grant", {"TTL": 540}).json()["ID"]
        key = self.call(token, "/lock/lock", {"name": b64(b"app/lock"), "lease": lease}).json()["key"]
        return [("/lease/keepalive", {"ID": lease}), ("/lock/unlock", {"key": key}), ("/lease/revoke", {"ID": lease})]

    def false_renewal(self, token):
        return self.call(token, "/lock/unlock", {"key": b64(b"app/k")})

    def delete_tree(self, token):
        return self.call(token, "/kv/deleterange", {"key": b64(b"app/t/"), "range_end": b64(b"app/t0")})

    def fail_condition(self, token):
        key = {"key": b64(b"app/k")}
        return self.call(token, "/kv/txn", {"compare": [key], "success": [{"request_put": key}]})


class Consul:
    name, node, slot = "Consul", NATIVE, "waiters"

    def call(self, token, method, path, body=None):
        return Call(CONSUL, token, method, "/v1" + path, body)

    put, get = Native.put, Native.get

    def value(self, key):
        return base64.b64decode(self.get(ROOT, key).json()[0]["Value"] or "")

    def follow(self, token, key):
        def is_blocked():
            return b"parley_consul_blocking_queries 0" not in Call(NATIVE, ROOT, "GET", "/metrics").body()

        index = self.get(ROOT, key).json()[0]["ModifyIndex"]
        call = self.call(token, "GET", f"/kv/{quote(key)}?index={index}")
        assert eventually(is_blocked, True)
        return call

    def probe(self, token):
        return self.call(token, "GET", "/status/leader")

    def register(self, name):
        return "PUT", "/agent/service/register", {"Name": name, "Check": {"TTL": "9m"}}

    def renewals(self, token):
        session = self.call(token, "PUT", "/session/create", {"TTL": "9m"}).json()["ID"]
        self.call(token, *self.register("api")).body()
        paths = ["/agent/check/pass/service:api", f"/session/renew/{session}", f"/session/destroy/{session}"]
        return [self.register("api")] + [("PUT", path) for path in paths]

    def false_renewal(self, token):
        return self.call(token, *self.register("new"))

    def delete_tree(self, token):
        return self.call(token, "DELETE", "/kv/app/t/?recurse")

    def fail_condition(self, token):
        return self.call(token, "PUT", "/kv/app/k?cas=0", b"v")


native, etcd, consul = Native("native", NATIVE), Etcd(), Consul()
WAYS = [native, etcd, consul, Native("relay", RELAY)]


class User:
    def __init__(self):
        self.name = f"user{next(numbers)}"
        admin("PUT", f"/auth/users/{self.name}", {"roles": ["app"]})
        self.token = admin("POST", "/auth/tokens", {"user": self.name})["token"]

    def limit(self, **limits):
        admin("PUT", f"/auth/limits/{self.name}", limits)

    def last_record(self, field, node=NATIVE):
        """Denials beyond 20 in a second are aggregated, so a rule that reads one calls pace() first."""
        items = Call(node, ROOT, "GET", f"/audit?here&user={self.name}").json()["items"]
        return items[-1].get(field) if items else None

    def read_on_node_of(self, way):
        """The verdicts of all ways that share the limits of this one."""
        return {other.get(self.token, b"app/k").verdict() for other in WAYS if other.node == way.node}


def pace():
    time.sleep(1.01 - time.time() % 1)


def identity(way, user):
    yield "a call without a token is refused", "unknown", way.get(None, b"app/k").verdict()
    yield "so is a wrong secret", "unknown", way.get(user.token + "0", b"app/k").verdict()
    yield "a probe needs no token", "ok", way.probe(None).verdict()
    yield "a permitted write is served", "ok", way.put(user.token, b"app/k").verdict()
    yield "a write needs its permission", "denied", way.put(user.token, b"other").verdict()
    yield "a read needs its permission", "denied", way.get(user.token, b"other").verdict()
    yield "the denial is audited", "permission_denied", user.last_record("problem")


def revocation(way, user):
    stream = way.follow(user.token, b"app/k")
    admin("PUT", f"/auth/users/{user.name}", {"roles": []})
    yield "a lost permission ends an open call", "denied", stream.verdict(stream=True)
    yield "that is audited", "permission_denied", user.last_record("problem")
    admin("PUT", f"/auth/users/{user.name}", {"roles": ["app"]})
    stream = way.follow(user.token, b"app/k")
    admin("DELETE", "/auth/tokens/" + user.token.split("-")[1])
    yield "so does a revoked token", "unknown", stream.verdict(stream=True)
    yield "that is audited too", "unauthenticated", user.last_record("problem")


def audit(way, user):
    way.delete_tree(user.token).body()
    yield "the audit log has a deletion's range", [{"start": "app/t/", "end": "app/t0"}], user.last_record("ranges")
    way.fail_condition(user.token).verdict()
    yield "and a failed condition", False, user.last_record("succeeded")
    if isinstance(way, Native):
        way.delete_tree(user.token).body()
        way.call(user.token, "POST", "/kv", b'{"key":"other","value":"v"}').verdict()
        yield "and a denied line of an import", False, user.last_record("succeeded")
    if way is consul:
        way.call(user.token, *way.register("db")).body()
        way.call(user.token, "PUT", "/agent/check/fail/service:db").body()
        yield "and a failed check", {"status": "critical"}, user.last_record("parameters")


def rates(way, user):
    renewals = way.renewals(user.token)
    user.limit(bytes_per_s=BYTE_LIMIT)
    way.put(user.token, b"app/large", LARGE).body()
    yield "bytes count on every port", {"limited"}, user.read_on_node_of(way)
    yield "the refusal is audited", "rate_limited", user.last_record("problem", way.node)
    yield "with its namespace", "shop", user.last_record("namespace", way.node)
    refused = way.get(user.token, b"app/k")
    yield "it says when to retry", True, int(refused.head().getheader("Retry-After", "0")) > 1
    refused.close()
    yield "a probe is exempt", "ok", way.probe(user.token).verdict()
    yield "so are renewals and releases", {"ok"}, {way.call(user.token, *call).verdict() for call in renewals}
    yield "but not a write that looks like one", "limited", way.false_renewal(user.token).verdict()


def streams(way, user):
    stream = way.follow(user.token, b"app/large")
    user.limit(bytes_per_s=BYTE_LIMIT)
    native.get(ROOT, b"app/k").body()
    native.put(ROOT, b"app/large", LARGE).body()
    stream.head().read(len(LARGE))
    yield "an open stream is charged as it flows", {"limited"}, user.read_on_node_of(way)
    stream.close()


def slots(way, user):
    def another():
        path = "/watch?key=app/k&wait=10ms" if way.slot == "watches" else "/kv/app/none?after=0&wait=10ms"
        return Native("", way.node).call(user.token, "GET", path).verdict()

    user.limit(**{way.slot: 1})
    stream = way.follow(user.token, b"app/k")
    yield f"{way.slot} are limited", "limited", way.follow(user.token, b"app/k").verdict(stream=True)
    yield "across ports", "limited", another()
    if isinstance(way, Native):
        yield "also those of locks", "limited", way.call(user.token, "GET", "/locks/l/watch?max=1").verdict()
    stream.close()
    yield "until the client leaves", "ok", eventually(another, "ok")
    if isinstance(way, Native):
        user.limit(waiters=1)
        holds = []
        for _ in range(2):
            holds.append(way.call(user.token, "POST", f"/locks/l{next(numbers)}/acquire?hold&wait=9s&ttl=1m"))
            yield "a granted hold is no waiter", 200, holds[-1].head().status
        for hold in holds:
            hold.close()


def connections(way, user):
    user.limit(connections=1)
    idle = way.get(user.token, b"app/k")
    idle.head().read()
    yield "a connection counts on every port", {"limited"}, user.read_on_node_of(way)
    idle.close()
    yield "until it closes", "ok", eventually(lambda: way.get(user.token, b"app/k").verdict(), "ok")


def portability():
    items = {}
    for way in WAYS:
        prefix = way.name.encode()
        odd = bytes(range(256))
        for key, value in [(prefix.ljust(MAX_KEY, b"k"), b""), (prefix + odd[1:] * 20, odd), (prefix + b"/../a//", b"\0")]:
            # Through a transaction, because Python refuses the Location header of the longest key.
            if isinstance(way, Native):
                way.call(ROOT, "POST", "/txn", {"then": [{"put": {"key_b64": b64(key), "value_b64": b64(value)}}]}).body()
            else:
                way.put(ROOT, key, value).body()
            items[key] = value
    items[b"largest"] = b"\xff" * MAX_VALUE
    consul.put(ROOT, b"largest", items[b"largest"]).body()
    session = consul.call(ROOT, "PUT", "/session/create", {}).json()["ID"]
    consul.call(ROOT, "PUT", f"/kv/locked?acquire={session}", b"v").body()
    items[b"locked"] = b"v"
    week = etcd.call(ROOT, "/lease/grant", {"TTL": 7 * 86_400}).json()["ID"]
    etcd.call(ROOT, "/kv/put", {"key": b64(b"week"), "lease": week}).body()
    step = {"put": {"key": "locked", "value": "w", "ttl": "1h"}}
    for name, status, call in [
        ("a put", 409, lambda: native.call(ROOT, "PUT", "/kv/locked?ttl=1h", b"w")),
        ("a transaction", 409, lambda: native.call(ROOT, "POST", "/txn", {"then": [step]})),
        ("etcd's put", 400, lambda: etcd.call(ROOT, "/kv/put", {"key": b64(b"locked"), "lease": week})),
    ]:
        verdict = call().verdict()
        yield f"{name} gives a locked key no lease", (status, True), (int(verdict[:3]), "has locked" in verdict)

    nul = b"a\0b"
    etcd.put(ROOT, nul, nul).body()

    export = native.call(ROOT, "GET", "/kv").body()
    consul.call(ROOT, "PUT", f"/session/destroy/{session}").body()
    consul.call(ROOT, "DELETE", "/kv/?recurse").body()
    yield "an export is imported without errors", False, b'"code"' in native.call(ROOT, "POST", "/kv", export).body()
    for way in WAYS:
        yield f"{way.name} reads what all have stored", True, all(way.value(key) == items[key] for key in items)
        yield f"{way.name} refuses a longer key", 400, way.put(ROOT, b"k" * (MAX_KEY + 1)).head().status
    listed = native.call(ROOT, "GET", "/kv?prefix=a%00").json()["items"]
    found = consul.call(ROOT, "PUT", "/txn", [{"KV": {"Verb": "get", "Key": nul.decode()}}]).json()["Results"]
    yield "a key with NUL is read without a path", (1, 1, nul), (len(listed), len(found), etcd.value(nul))
    left = native.call(ROOT, "GET", "/kv?prefix=week").json()["items"][0]["remaining_ms"]
    locked = native.call(ROOT, "GET", "/kv?prefix=locked").json()["items"][0]
    yield "a key that outlives its session gets no TTL", None, locked.get("lease")
    yield "a long lease keeps its days", 7, round(left / 86_400_000)


for rule in identity, revocation, audit, rates, streams, slots, connections:
    if rule in (revocation, rates):
        pace()
    for way_in in WAYS:
        for name, expected, actual in rule(way_in, User()):
            print(f"{way_in.name}: {name}", expected, actual, sep="\t")
for result in portability():
    print(*result, sep="\t")
