"""etcd-framing.py HOST:PORT CASE: sends hand-made HTTP/2 frames to an etcd port, and checks the result."""

import random
import socket
import struct
import sys

import hpack

DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 4, 6, 8, 9
END_STREAM, END_HEADERS = 1, 4
RANGE, PUT, WATCH = "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put", "/etcdserverpb.Watch/Watch"


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def message(payload, length=None, flag=0):
    return struct.pack(">BI", flag, len(payload) if length is None else length) + payload


class Connection:
    def __init__(self):
        host, port = sys.argv[1].split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=20)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file, self.encoder, self.decoder, self.stream = self.socket.makefile("rb"), hpack.Encoder(), hpack.Decoder(), -1
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0) + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))

    def headers(self, path, flags=END_HEADERS):
        self.stream += 2
        fields = [(":method", "POST"), (":scheme", "http"), (":authority", "x"), (":path", path), ("content-type", "application/grpc")]
        return frame(HEADERS, flags, self.stream, self.encoder.encode(fields))

    def start(self, path, body, size=16384):
        frames = self.headers(path) + b"".join(frame(DATA, 0, self.stream, body[i : i + size]) for i in range(0, len(body), size))
        self.socket.sendall(frames + frame(DATA, END_STREAM, self.stream))

    def call(self, path, body, size=16384):
        """Returns the status code of a call. Other streams get no window."""
        self.start(path, body, size)
        while True:
            head = self.file.read(9)
            kind, _, stream = struct.unpack(">BBI", head[3:])
            payload = self.file.read(int.from_bytes(head[:3], "big"))
            fields = dict(self.decoder.decode(payload)) if kind == HEADERS else {}
            if stream == self.stream and "grpc-status" in fields:
                return int(fields["grpc-status"])

    def is_closed_by(self, frames, count):
        """Sends up to `count` batches without reading. Times out if the server keeps the connection open."""
        try:
            for _ in range(count):
                self.socket.sendall(frames())
            while self.file.read(65536):
                pass
        except ConnectionError:
            pass
        return True


def statuses():
    connection, key = Connection(), b"\x0a\x01k"
    cases = [
        (0, RANGE, message(key), 1),
        # A watch that is created, cancelled and half-closed, as by jetcd.
        (0, "/etcdserverpb.Watch/Watch", message(b"\x0a\x03" + key) + message(b"\x12\x00"), 99),
        (12, "/etcdserverpb.KV/RangeStream", message(key), 99),
        (12, RANGE, message(key, flag=1), 99),
        (13, RANGE, message(b"\x0a\x09k"), 99),
        (13, RANGE, message(key, length=9), 99),
        (13, RANGE, b"", 99),
        (8, PUT, message(b"", length=3 << 20), 99),
    ]
    actual = [connection.call(path, body, size) for _, path, body, size in cases]
    assert actual == [case[0] for case in cases], actual


def damaged():
    connection, generator = Connection(), random.Random(37)
    valid = b"\x0a\x05\x1a\x01k\x20\x00\x12\x08\x12\x06\x0a\x01k\x12\x01v"
    codes = set()
    for _ in range(400):
        body = bytearray(message(valid))
        body[generator.randrange(len(body))] = generator.randrange(256)
        codes.add(connection.call("/etcdserverpb.KV/Txn", bytes(body), generator.choice([1, 4, 99])))
    assert {0, 3, 13} <= codes <= {0, 3, 5, 8, 11, 12, 13}, codes


def stalled():
    connection = Connection()
    connection.start(WATCH, message(b"\x0a\x03\x0a\x01s"))
    put = message(b"\x0a\x01s\x12\x80\x40" + b"v" * 8192)
    assert all(connection.call(PUT, put) == 0 for _ in range(60))


def floods():
    resets, headers = Connection(), Connection()
    cancel = struct.pack(">I", 8)
    assert resets.is_closed_by(lambda: b"".join(resets.headers(WATCH) + frame(RST_STREAM, 0, resets.stream, cancel) for _ in range(1000)), 200)
    assert Connection().is_closed_by(lambda: frame(PING, 0, 0, bytes(8)) * 4000, 200)
    headers.socket.sendall(headers.headers(RANGE, flags=0))
    assert headers.is_closed_by(lambda: frame(CONTINUATION, 0, 1, b"\x00\x01a\x01b" * 1000), 200)
    assert Connection().call(RANGE, message(b"\x0a\x01k")) == 0


globals()[sys.argv[2]]()
