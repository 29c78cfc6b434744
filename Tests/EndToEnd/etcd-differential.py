"""etcd-differential.py ETCD PARLEY REQUESTS SEED: compares two empty stores under the same random requests."""

import base64
import collections
import http.client
import json
import random
import sys

import grpc
from aetcd.rpc import rpc_pb2
from google.protobuf import json_format

# Path, gRPC method, and the stem of its message names.
METHODS = {
    "range": ("/kv/range", "KV/Range", "Range"),
    "put": ("/kv/put", "KV/Put", "Put"),
    "delete": ("/kv/deleterange", "KV/DeleteRange", "DeleteRange"),
    "txn": ("/kv/txn", "KV/Txn", "Txn"),
    "compact": ("/kv/compaction", "KV/Compact", "Compaction"),
    "grant": ("/lease/grant", "Lease/LeaseGrant", "LeaseGrant"),
    "revoke": ("/lease/revoke", "Lease/LeaseRevoke", "LeaseRevoke"),
    "ttl": ("/lease/timetolive", "Lease/LeaseTimeToLive", "LeaseTimeToLive"),
}
# etcd's sort is stable only for up to 12 keys.
KEYS = [b"a", b"a\0", b"a/1", b"a/2", b"b", b"b/1", b"c", b"\xff", b"\xff\xff"]
LEASES = [1, 2, 3, 0x7F00000000000100, -5]


def b64(data):
    return base64.b64encode(data).decode()


class Store:
    def __init__(self, address):
        self.http = http.client.HTTPConnection(address, timeout=20)
        self.channel = grpc.insecure_channel(address, options=[("grpc.enable_http_proxy", 0)])

    def call(self, method, request, over_grpc):
        path, name, stem = METHODS[method]
        if not over_grpc:
            self.http.request("POST", "/v3" + path, json.dumps(request))
            body = json.load(self.http.getresponse())
            return {"code": body["code"], "error": body["error"]} if "code" in body else normalise(body)
        message = json_format.ParseDict(request, getattr(rpc_pb2, stem + "Request")())
        try:
            data = self.channel.unary_unary("/etcdserverpb." + name)(message.SerializeToString(), timeout=20)
        except grpc.RpcError as error:
            return {"code": error.code().value[0], "error": error.details()}
        return as_dict(getattr(rpc_pb2, stem + "Response").FromString(data))

    def events(self, request, last):
        """The events of a watch, up to the revision `last`, which must have one."""
        message = json_format.ParseDict({"create_request": request}, rpc_pb2.WatchRequest())
        stream = self.channel.stream_stream("/etcdserverpb.Watch/Watch")(iter([message.SerializeToString()]), timeout=20)
        events = []
        for data in stream:
            events += as_dict(rpc_pb2.WatchResponse.FromString(data)).get("events", [])
            if events and int(events[-1]["kv"]["mod_revision"]) == last:
                break
        stream.cancel()
        return events


def as_dict(message):
    return normalise(json_format.MessageToDict(message, preserving_proto_field_name=True))


def normalise(response):
    if "header" in response:
        response["header"] = response["header"].get("revision")
    if "grantedTTL" in response:
        response["TTL"] = 0 < int(response["TTL"]) <= int(response["grantedTTL"])
        response["keys"] = sorted(response.get("keys", []))
    return response


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.revision = 1

    def chance(self, probability):
        return self.random.random() < probability

    def options(self, probability, **choices):
        return {name: self.random.choice(values) for name, values in choices.items() if self.chance(probability)}

    def revisions(self):
        return [max(1, self.revision + offset) for offset in (-60, -9, -2, -1, 0, 0, 1)]

    def key(self):
        return {"key": b64(b"" if self.chance(0.005) else self.random.choice(KEYS))}

    def key_range(self):
        return self.key() | self.options(0.5, range_end=[b64(key) for key in KEYS + [b"\0"] * 3])

    def range(self):
        revisions = self.revisions()
        request = self.key_range() | self.options(0.25, limit=[-1, 1, 2, 5], revision=revisions, keys_only=[True])
        request |= self.options(0.3, sort_order=[0, 1, 2], sort_target=[0, 1, 2, 3, 4])
        request |= self.options(0.08, count_only=[True], min_mod_revision=revisions, max_mod_revision=revisions)
        request |= self.options(0.08, min_create_revision=revisions, max_create_revision=revisions)
        if request.get("sort_target") and not request.get("sort_order"):
            # Without an order, etcd applies the limit before it sorts.
            request.pop("limit", None)
        return request

    def put(self):
        request = self.key() | self.options(0.85, value=[b64(value) for value in (b"1", b"2", b"\0\xff", b"x" * 200)])
        request |= self.options(0.3, prev_kv=[True]) | self.options(0.06, ignore_value=[True], ignore_lease=[True])
        return request if "ignore_value" in request else request | self.options(0.2, lease=LEASES)

    def delete(self):
        return (self.key_range() if self.chance(0.4) else self.key()) | self.options(0.5, prev_kv=[True])

    def compare(self):
        target = self.random.randrange(5)
        name = ["version", "create_revision", "mod_revision", "value", "lease"][target]
        values = [[-1, 0, 1, 2], [0] + self.revisions(), [0] + self.revisions(), ["MQ==", "Mg==", ""], [0] + LEASES][target]
        return self.key_range() | {"target": target, "result": self.random.randrange(4), name: self.random.choice(values)}

    def txn(self, depth=0):
        def steps():
            kinds = self.random.choices(["range", "put", "delete", "txn"], [4, 5, 2, 2 - depth], k=self.random.randrange(4))
            return [
                {"request_" + kind.replace("delete", "delete_range"): self.txn(depth + 1) if kind == "txn" else getattr(self, kind)()}
                for kind in kinds
            ]

        return {"compare": [self.compare() for _ in range(self.random.randrange(3))], "success": steps(), "failure": steps()}

    def compact(self):
        return {"revision": self.random.choice(self.revisions())}

    def grant(self):
        return {"ID": self.random.choice(LEASES), "TTL": self.random.choice([5000, 9000, 9000000001])}

    def revoke(self):
        return {"ID": self.random.choice(LEASES)}

    def ttl(self):
        return self.revoke() | self.options(0.7, keys=[True])


def has_unchecked_deletion(txn, is_nested=False):
    """Whether the transaction has a deletion that etcd does not check against its puts, while Parley does."""
    return any(
        has_unchecked_deletion(step["request_txn"], True)
        if "request_txn" in step
        else "request_delete_range" in step and (is_nested or step["request_delete_range"].get("range_end") == "AA==")
        for step in txn["success"] + txn["failure"]
    )


def compare_events(stores, generator, start):
    """Compares the events since `start`, and returns their number."""
    for store in stores:
        last = int(store.call("put", {"key": b64(b"\xff\xff")}, True)["header"])
    generator.revision = last
    request = {"key": generator.key()["key"], "range_end": "AA==", "start_revision": start}
    request |= generator.options(0.5, prev_kv=[True]) | generator.options(0.2, filters=[["NODELETE"]])
    expected, actual = (store.events(request, last) for store in stores)
    assert expected == actual, f"events of {request}\n  etcd:   {expected}\n  parley: {actual}"
    return len(actual)


def main():
    etcd, parley = Store(sys.argv[1]), Store(sys.argv[2])
    generator, counts, start = Generator(int(sys.argv[4])), collections.Counter(), 2
    for number in range(int(sys.argv[3])):
        method = generator.random.choices(list(METHODS), [25, 25, 6, 35, 0.5, 4, 1.5, 3])[0]
        if method == "compact":
            counts["events"] += compare_events([etcd, parley], generator, start)
        request, over_grpc = getattr(generator, method)(), generator.chance(0.5)
        actual = parley.call(method, request, over_grpc)
        if "duplicate key" in actual.get("error", "") and has_unchecked_deletion(request):
            counts["not compared"] += 1
            continue
        expected = etcd.call(method, request, over_grpc)
        assert expected == actual, f"request {number}, gRPC {over_grpc}: {method} {request}\n  etcd:   {expected}\n  parley: {actual}"
        counts[actual.get("error", "ok")] += 1
        generator.revision = int(actual.get("header") or generator.revision)
        if method == "compact":
            start = generator.revision + 1
    counts["events"] += compare_events([etcd, parley], generator, start)
    print(dict(counts))


main()
