"""Deadlines count from arrival in the socket, and a follower catches up under load. overload/bench.py has the floods."""

import signal
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixture.checks import Checks
from fixture.client import LOOPBACK, Client, StatusError
from fixture.cluster import ADMIN, Cluster
from fixture.node import Node
from fixture.waiting import TIMEOUT_SECONDS

PAUSE_SECONDS = 1
SYNC_MS = 250
UPLOADERS = 24
VALUE_BYTES = 500_000
MAX_UPLOADS = 60
MIN_BYTES_PER_SYNC = 2_500_000
TWO_TLS_RECORDS = 30_000
PIPELINED_PUTS = 40
SMALL_VALUE = "v" * 4_000
# The largest writes that are not bulk work, and so share a queue with small ones.
ORDINARY_VALUE_BYTES = 60_000
FLOODERS = 600
FLOOD_SECONDS = 8
FLOOD_TIMEOUT = "2s"


def pause(node: Node) -> threading.Timer:
    node.process.send_signal(signal.SIGSTOP)
    timer = threading.Timer(PAUSE_SECONDS, node.process.send_signal, [signal.SIGCONT])
    timer.start()
    time.sleep(0.1)
    return timer


@pytest.mark.parametrize(
    "threads", [pytest.param(count, marks=pytest.mark.cluster(voters=1, hosts=0, shards=0, threads=count)) for count in (1, 4)]
)
def test_time_in_the_socket_counts(cluster: Cluster, threads: int) -> None:
    cluster.declare_fault()
    node = cluster.voters[0]
    native = cluster.client()
    native.put("/kv/app/k", b"old")
    for value in (b"late", bytes(TWO_TLS_RECORDS)):
        pause(node)
        with pytest.raises(StatusError, match="timed out before it was started"):
            native.put("/kv/app/k?timeout=300ms", value)
    gateway = cluster.client(api="etcd")
    gateway.get("/version")
    pause(node)
    with pytest.raises(StatusError, match="status 50[34]"):
        gateway.stream("POST", "/v3/kv/put", {"key": "YXBwL2s="}, {"Grpc-Timeout": "300m"})
    pause(node)
    assert native.get("/kv/app/k").body == b"old"
    time.sleep(PAUSE_SECONDS)
    native.put("/kv/app/k?timeout=800ms", f"idle time does not count with {threads} threads".encode())


@pytest.mark.cluster(voters=1, hosts=0, shards=0)
def test_a_late_renewal_is_served(cluster: Cluster) -> None:
    cluster.declare_fault()
    client = cluster.client()
    client.put("/kv/app/leased?ttl=10s", SMALL_VALUE)
    pause(cluster.voters[0])
    client.put("/kv/app/leased?ttl=10s&timeout=500ms", SMALL_VALUE)


@pytest.mark.cluster(voters=1, hosts=0, shards=0, tls=False, users=False)
def test_time_behind_a_pipelined_request_does_not_count(cluster: Cluster) -> None:
    cluster.client().post("/locks/busy/acquire?ttl=10s")
    wait = "POST /locks/busy/acquire?wait=3s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n"
    put = f"PUT /kv/k?timeout=2s HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(SMALL_VALUE)}\r\n\r\n{SMALL_VALUE}"
    last = "GET /kv/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
    with socket.create_connection((LOOPBACK, cluster.voters[0].ports["native"]), timeout=TIMEOUT_SECONDS) as connection:
        connection.sendall((wait + put * PIPELINED_PUTS + last).encode())
        with connection.makefile() as responses:
            assert responses.read().count("HTTP/1.1 20") == PIPELINED_PUTS + 1


@pytest.mark.cluster(hosts=0, shards=0, backups=False, sync_delay_ms=SYNC_MS)
def test_a_follower_catches_up_during_uploads(cluster: Cluster, checks: Checks) -> None:
    checks.keep_data()
    cluster.declare_fault()
    cluster.client(user=ADMIN).request("PATCH", "/compaction?max_bytes=8000000")
    leader = cluster.leader()
    follower = next(node for node in cluster.voters if node is not leader)
    stopping = threading.Event()
    finished: list[float] = []

    def upload(client: Client) -> None:
        for _ in range(MAX_UPLOADS):
            if stopping.is_set():
                return
            client.put("/kv/app/blob?timeout=20s", bytes(VALUE_BYTES))
            finished.append(time.monotonic())

    with ThreadPoolExecutor(UPLOADERS) as pool:
        uploads = pool.map(upload, [cluster.client(leader) for _ in range(UPLOADERS)])
        try:
            time.sleep(10)
            pause(follower).join()
            time.sleep(4)
            cluster.client(follower).put("/kv/app/small?timeout=4s", b"v")
        finally:
            stopping.set()
        list(uploads)
    best = max(sum(0 <= other - start < 2 for other in finished) for start in finished) * VALUE_BYTES / 2
    print(f"{best / 1e6:.1f} MB/s at best, and {len(finished)} uploads")
    assert best * SYNC_MS / 1000 > MIN_BYTES_PER_SYNC


@pytest.mark.cluster(hosts=0, shards=0, backups=False, sync_delay_ms=SYNC_MS)
def test_renewals_overtake_their_clients_writes(cluster: Cluster, checks: Checks) -> None:
    checks.keep_data()
    cluster.declare_fault()
    leader = cluster.leader()
    client = cluster.client(leader)
    client.put("/kv/app/leased?ttl=1m", SMALL_VALUE)
    deadline = time.monotonic() + FLOOD_SECONDS

    def flood(writer: Client) -> int:
        rejections = 0
        while time.monotonic() < deadline:
            try:
                writer.put(f"/kv/app/flood?timeout={FLOOD_TIMEOUT}", bytes(ORDINARY_VALUE_BYTES))
            except StatusError as error:
                rejections += "overloaded" in str(error)
        return rejections

    with ThreadPoolExecutor(FLOODERS) as pool:
        rejections = pool.map(flood, [cluster.client(leader) for _ in range(FLOODERS)])
        while time.monotonic() < deadline:
            client.put(f"/kv/app/leased?ttl=1m&timeout={FLOOD_TIMEOUT}", SMALL_VALUE)
    assert sum(rejections) > 0
