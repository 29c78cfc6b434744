"""Unusual clients of a loopback DNS port at which `db` is 10.0.0.9: dns_clients.py PORT CASE."""

import random
import socket
import sys
import time

ADDRESS = ("127.0.0.1", int(sys.argv[1]))
QUERY = bytes.fromhex("1234 0100 0001 0000 0000 0000") + b"\x02db\x07service\x06parley\0\0\x01\0\x01"
FRAME = len(QUERY).to_bytes(2) + QUERY
ANSWER = socket.inet_aton("10.0.0.9")
socket.setdefaulttimeout(30)


def connect(data: bytes) -> socket.socket:
    connection = socket.create_connection(ADDRESS)
    connection.sendall(data)
    return connection


def expect_answers(connection: socket.socket, count: int) -> None:
    with connection, connection.makefile("rb") as stream:
        for _ in range(count):
            assert stream.read(int.from_bytes(stream.read(2))).endswith(ANSWER)


def lookup() -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.sendto(QUERY, ADDRESS)
        assert udp.recv(512).endswith(ANSWER)
    expect_answers(connect(FRAME), 1)


def pipelined() -> None:
    connection = connect(FRAME * 500)
    connection.shutdown(socket.SHUT_WR)
    expect_answers(connection, 500)


def fragmented() -> None:
    connection = connect(b"")
    for byte in FRAME:
        connection.sendall(bytes([byte]))
        time.sleep(0.005)
    expect_answers(connection, 1)


def malformed() -> None:
    generator = random.Random(53)
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        for _ in range(50):
            for size in (0, 1, 11, 12, 40, 600, 5000):
                udp.sendto(QUERY[: generator.randrange(30)] + generator.randbytes(size), ADDRESS)
            lookup()
    for frame in (b"\0\0", b"\0\1a", b"\xff\xff"):
        assert connect(frame).recv(1) == b""


def idle() -> None:
    connections = [connect(b"") for _ in range(100)]
    lookup()
    for evicted in connections[:36]:
        evicted.setblocking(False)
        assert evicted.recv(1) == b""
    connections[-1].sendall(FRAME[:5])
    assert all(timed_out.recv(1) == b"" for timed_out in connections[36:])


{case.__name__: case for case in (lookup, pipelined, fragmented, malformed, idle)}[sys.argv[2]]()
