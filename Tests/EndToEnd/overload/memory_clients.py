"""Clients that send large requests or read slowly, on raw sockets, so that one thread can be thousands of them."""

import contextlib
import socket
import ssl
import struct
import time
from collections import Counter
from collections.abc import Callable

DATA: int = 0
HEADERS: int = 1
SETTINGS: int = 4
WINDOW_UPDATE: int = 8
END_STREAM: int = 1
END_HEADERS: int = 4
FRAME_BYTES: int = 16_384
TRICKLE_BYTES: int = 4_096


def request(method: str, target: str, body: bytes = b"", *fields: str) -> bytes:
    framing: list[str] = [] if "Transfer-Encoding: chunked" in fields else [f"Content-Length: {len(body)}"]
    return "\r\n".join([f"{method} {target} HTTP/1.1", "Host: 127.0.0.1", *framing, *fields, "", ""]).encode() + body


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def field(number: int, value: bytes) -> bytes:
    """Encodes a length-delimited protobuf field."""
    length: int = len(value)
    prefix: bytes = b""
    while length > 127:
        prefix += bytes([length & 127 | 128])
        length >>= 7
    return bytes([number << 3 | 2]) + prefix + bytes([length]) + value


def grpc_calls(method: str, message: bytes, count: int, window: int = 65_535, missing: int = 0, ends: bool = True) -> bytes:
    """Returns an HTTP/2 connection with `count` equal calls, each without its last `missing` bytes."""
    fields: dict[str, str] = {":method": "POST", ":path": f"/etcdserverpb.{method}", "content-type": "application/grpc"}
    block: bytes = b"".join(bytes([0, len(k)]) + k.encode() + bytes([len(v)]) + v.encode() for k, v in fields.items())
    body: bytes = (struct.pack(">BI", 0, len(message)) + message)[: -missing or None]
    frames: list[bytes] = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", frame(SETTINGS, 0, 0, struct.pack(">HI", 4, window))]
    frames.append(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
    for stream in range(1, 2 * count, 2):
        frames.append(frame(HEADERS, END_HEADERS, stream, block))
        frames += [frame(DATA, 0, stream, body[i : i + FRAME_BYTES]) for i in range(0, len(body), FRAME_BYTES)]
        frames += [frame(DATA, END_STREAM, stream)] * (ends and not missing)
    return b"".join(frames)


class Crowd(contextlib.ExitStack):
    """Connections that each send their bytes once. A reader takes everything, a little, or nothing."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        super().__init__()
        self.tls: ssl.SSLContext | None = tls
        self.unsent: dict[socket.socket, memoryview] = {}
        self.readers: dict[socket.socket, int] = {}
        self.statuses: dict[socket.socket, str] = {}
        self.buffer: bytearray = bytearray(1 << 20)

    def add(self, count: int, port: int, data: bytes, reads: int = 0) -> None:
        for _ in range(count):
            client: socket.socket = self.enter_context(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            if reads <= TRICKLE_BYTES:
                client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, TRICKLE_BYTES)
            client.settimeout(20)
            client.connect(("127.0.0.1", port))
            if self.tls:
                try:
                    client = self.enter_context(self.tls.wrap_socket(client, server_hostname="127.0.0.1"))
                except (ConnectionError, ssl.SSLEOFError):
                    # A node without memory for the session may close the connection.
                    continue
            client.setblocking(False)
            self.unsent[client] = memoryview(data)
            if reads:
                self.readers[client] = reads

    def run(self, seconds: float, each_round: Callable[[], None]) -> Counter[str]:
        """Returns how many of the readers have seen each status."""
        end: float = time.monotonic() + seconds
        while time.monotonic() < end:
            self.unsent = {client: rest for client, data in self.unsent.items() if (rest := self.write(client, data))}
            self.readers = {client: count for client, count in self.readers.items() if self.read(client, count)}
            each_round()
            time.sleep(0.02)
        return Counter(self.statuses.values())

    def write(self, client: socket.socket, data: memoryview) -> memoryview:
        try:
            return data[client.send(data[: 256 << 10]) :]
        except (BlockingIOError, ssl.SSLWantWriteError, ssl.SSLWantReadError):
            return data
        except OSError:
            return data[:0]

    def read(self, client: socket.socket, count: int) -> bool:
        """Returns whether the connection is still open."""
        try:
            while count > 0 and (received := client.recv_into(self.buffer, min(count, len(self.buffer)))):
                self.statuses.setdefault(client, self.buffer[9:12].decode() if self.buffer.startswith(b"HTTP") else "h2")
                count -= received
        except (BlockingIOError, ssl.SSLWantWriteError, ssl.SSLWantReadError):
            return True
        except OSError:
            return False
        return count <= 0
