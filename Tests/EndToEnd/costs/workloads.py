"""The requests whose costs are counted. Each workload is a generator that makes one request per step."""

import http.client
import itertools
import json
import socket
import struct

import hpack

LOOPBACK = "127.0.0.1"
TIMEOUT_SECONDS = 60
KEYS = [f"key/{number}" for number in range(1000, 2000)]
USED_KEYS = KEYS[1:600:20]
VALUE = b"0" * 256
WATCHES = 10
CURL_HEADERS = {"User-Agent": "curl/7.88.1", "Accept": "*/*"}
DATA, HEADERS, SETTINGS, WINDOW_UPDATE = 0, 1, 4, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
MOD_REVISION = 2


def connect(node):
    return http.client.HTTPConnection(LOOPBACK, node.port, timeout=TIMEOUT_SECONDS)


def start(connection, method, target, body=b""):
    """Sends the head and the body in one segment, or the node's number of turns would depend on timing."""
    if not connection.sock:
        connection.connect()
    fields = {"Host": LOOPBACK, **CURL_HEADERS, **({"Content-Length": len(body)} if body else {})}
    head = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
    connection.send(f"{method} {target} HTTP/1.1\r\n{head}\r\n".encode() + body)
    response = http.client.HTTPResponse(connection.sock)
    response.begin()
    if response.status >= 300:
        raise ConnectionError(f"{method} {target}: {response.status} {response.read()}")
    return response


def call(connection, method, target, body=b""):
    return start(connection, method, target, body).read()


def load_keys(node):
    lines = [json.dumps({"key": key, "value": VALUE.decode()}) for key in KEYS]
    call(connect(node), "POST", "/kv?timeout=30s", "\n".join(lines).encode())


def native(node, method, target, body=b""):
    connection = connect(node)
    for key in itertools.cycle(USED_KEYS):
        yield call(connection, method, target.format(key), body)


def put(node):
    return native(node, "PUT", "/kv/{}", VALUE)


def watched_put(nodes):
    """Each node has its own watches."""
    streams = [start(connect(node), "GET", "/watch?prefix=key/") for node in nodes for _ in range(WATCHES)]
    for _ in put(nodes[0]):
        yield [next(line for line in stream if VALUE in line) for stream in streams]


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(tag, value):
    if isinstance(value, int):
        return varint(tag << 3) + varint(value)
    return varint(tag << 3 | 2) + varint(len(value)) + value


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


def read_message(reader):
    message = b""
    while True:
        word, flags, _ = struct.unpack(">IBI", reader.read(9))
        payload = reader.read(word >> 8)
        if word & 255 == DATA:
            message += payload
        elif word & 255 == HEADERS and flags & END_STREAM:
            return message[5:]


def swap(node):
    """The transaction with which Kubernetes updates an object."""
    key = USED_KEYS[0].encode()
    revision = int(start(connect(node), "PUT", f"/kv/{USED_KEYS[0]}", VALUE).headers["ETag"].strip('"'))
    connection = socket.create_connection((LOOPBACK, node.etcd_port), TIMEOUT_SECONDS)
    connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0))
    reader = connection.makefile("rb")
    reader.peek()
    connection.sendall(frame(SETTINGS, ACK, 0) + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
    encoder = hpack.Encoder()
    headers = {":method": "POST", ":scheme": "http", ":path": "/etcdserverpb.KV/Txn", ":authority": LOOPBACK}
    headers |= {"content-type": "application/grpc", "user-agent": "grpc-go/1.65.0", "te": "trailers"}
    for number in itertools.count():
        message = field(1, field(2, MOD_REVISION) + field(3, key) + field(6, revision + number))
        message += field(2, field(2, field(1, key) + field(2, VALUE))) + field(3, field(1, field(1, key)))
        stream = 2 * number + 1
        connection.sendall(
            frame(HEADERS, END_HEADERS, stream, encoder.encode(headers))
            + frame(DATA, END_STREAM, stream, struct.pack(">BI", 0, len(message)) + message)
        )
        response = read_message(reader)
        # `succeeded` follows the response header, whose length is the second byte.
        assert response[2 + response[1] :].startswith(field(2, 1)), response
        yield


# The first node leads.
WORKLOADS = {
    "put": lambda nodes: put(nodes[0]),
    "get": lambda nodes: native(nodes[0], "GET", "/kv/{}"),
    "range": lambda nodes: native(nodes[0], "GET", "/kv?start={}&limit=100"),
    "swap": lambda nodes: swap(nodes[0]),
    "watched-put": watched_put,
}
