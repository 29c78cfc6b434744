"""Sends the same requests to a node with 1 thread and to one with 4, and compares the responses and the audit records."""

import difflib
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from cluster import Client, Cluster, b64

# Times and random IDs differ between any two runs.
VARIABLE = re.compile(
    r'(?i)("(?:\w+_ms|\w+_at|time|token|cluster_id|member_id|request_id)": ?|(?:date|request-id|-at): )(?:"[^"]*"|[^"\n}]+)'
)
ALL_KEYS = {"key": b64("k"), "range_end": b64("l")}
PUT = {"put": {"key": "k/t", "value": "\x01"}}
PADDING = " " * 1024
NATIVE = [
    ("POST", "/leases?id=l&ttl=1h", None, 201),
    ("POST", "/leases/l/renew", None, 200),
    ("PUT", "/kv/k/a?lease=l", "1", 201),
    ("PUT", "/kv/k/b", "\x01" * 5000, 201),
    *(("GET", f"/kv/k/a{query}", None, 200) for query in ["", "?meta", "?meta&pretty"]),
    *(("GET", f"/kv?prefix=k{query}", None, 200) for query in ["", "&limit=1", "&delimiter=/"]),
    ("POST", "/txn", {"then": [PUT, {"get": {"key": "k/a"}}, {"incr": {"key": "k/n", "by": 2}}]}, 200),
    ("POST", "/txn", json.dumps({"then": [PUT]}) + PADDING, 200),
    ("POST", "/txn", {"if": [{"key": "k/a", "exists": False}], "then": [PUT], "else": []}, 200),
    ("POST", "/txn", "{", 400),
    ("POST", "/locks/x/acquire?lease=l", None, 200),
    ("POST", "/queues/q", "m", 201),
    ("DELETE", "/kv/k/t", None, 200),
    ("DELETE", "/leases/l", None, 200),
]
CONSUL = [
    ("PUT", "/v1/txn", [{"KV": {"Verb": "set", "Key": "k/c", "Value": b64("v")}}], 200),
    ("PUT", "/v1/txn", [{"KV": {"Verb": "cas", "Key": "k/c", "Index": 1}}], 409),
    ("PUT", "/v1/txn", [{"KV": {"Verb": "none"}}], 400),
    ("PUT", "/v1/agent/service/register", {"Name": "web", "Port": 80}, 200),
    *(("GET", f"/v1/kv/{target}", None, 200) for target in ["k/c", "k/b", "k/c?pretty", "k/c?raw", "k?recurse&index=1", "k?keys"]),
    ("GET", "/v1/kv/none?recurse", None, 404),
]
GATEWAY = [
    ("POST", "/v3/kv/put", {"key": b64("k/e")}, 200),
    ("POST", "/v3/kv/range", ALL_KEYS, 200),
    ("POST", "/v3/kv/range", json.dumps(ALL_KEYS) + PADDING, 200),
    ("POST", "/v3/kv/range", {"key": "%"}, 400),
    ("POST", "/v3/kv/txn", {"success": [{"request_put": {"key": b64("k/f")}}, {"request_range": ALL_KEYS}]}, 200),
    ("POST", "/v3/kv/deleterange", ALL_KEYS, 200),
]


def send(cluster, port, requests, token, version="--http1.1"):
    """Returns the responses and their statuses. A connection moves to an I/O thread after its first request."""
    options = ["-s", "-m", "10", version, "--cacert", cluster.authority] + ["-H", f"Authorization: Bearer {token}"] * bool(token)
    command = ["curl", *options, "-o", os.devnull, cluster.url(port) + "/version"]
    for method, target, body, _ in requests:
        command += ["--next", *options, "-i", "-X", method, "-w", "\nstatus %{http_code}\n", cluster.url(port) + target]
        if body:
            command += ["--json", body if isinstance(body, str) else json.dumps(body)]
    text = subprocess.check_output(command, text=True)
    return text, [int(status) for status in re.findall(r"^status (\d+)$", text, re.MULTILINE)]


def watch_events(cluster):
    client = Client(cluster.etcd[0], cluster.tls)
    client.require("GET", "/version")
    client.connection.request("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("w")}}))
    stream = client.connection.getresponse()
    lines = stream.readline()
    for value in ["v", "v" * 100_000, "v"]:
        cluster.client.require("PUT", "/kv/w", value)
        lines += stream.readline()
    assert lines.count(b'"events"') == 3, lines
    return lines.decode()


def transcript(threads):
    with tempfile.TemporaryDirectory() as directory, Cluster(size=1, has_tls=True) as cluster:
        audit = Path(directory, "audit")
        cluster.environment |= {"PARLEY_THREADS": str(threads), "PARLEY_AUDIT_LOG": str(audit)}
        cluster.start()
        result = watch_events(cluster)
        ports = [(cluster.native[0], NATIVE), (cluster.consul[0], CONSUL), (cluster.etcd[0], GATEWAY), (cluster.etcd[0], GATEWAY, "--http2")]
        token = None
        for has_auth in [False, True]:
            if has_auth:
                token = cluster.client.require("POST", "/auth/bootstrap")["token"]
                cluster.client.require("PUT", "/auth?enabled=true", b"", token)
            for port, requests, *version in ports:
                text, statuses = send(cluster, port, requests, token, *version)
                assert statuses == [request[-1] for request in requests], (statuses, text)
                result += text
        # Not even a malformed body gets another error.
        assert set(send(cluster, cluster.native[0], NATIVE, None)[1]) == {401}
        cluster.nodes[0].terminate()
        cluster.nodes[0].wait(30)
        records = re.sub(r'"(id|token)":"[0-9a-f-]{13,}"', r"\1", audit.read_text())
        return VARIABLE.sub(r"\1*", result + records[records.index('"name":"w"') :]).splitlines()


sys.exit("\n".join(difflib.unified_diff(transcript(1), transcript(4), "1 thread", "4 threads", n=1)) or 0)
