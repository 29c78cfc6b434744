"""Three regions, 150 ms apart, with default timeouts. The fixture checks for elections and warnings."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixture.cluster import ADMIN

ROUND_TRIP_MS = 150
CONNECTIONS = 64
PUTS = 20
MIN_EFFICIENCY = 0.85
MAX_VALUE_BYTES = 3 << 19
pytestmark = pytest.mark.cluster(
    hosts=0, shards=0, isolated=True, round_trip_ms=ROUND_TRIP_MS, sync_delay_ms=0, election_timeout=None
)


def put_rate(client):
    client.get("/version")
    start = time.monotonic()
    for number in range(PUTS):
        client.put(f"/kv/app/{number}", bytes(256))
    return PUTS / (time.monotonic() - start)


def test_only_the_distance_limits_puts(cluster, checks):
    checks.keep_data()
    leader = cluster.leader()
    for node in cluster.voters:
        limit = CONNECTIONS * 1000 / ROUND_TRIP_MS / (1 if node is leader else 2)
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            rate = sum(pool.map(put_rate, [cluster.client(node) for _ in range(CONNECTIONS)]))
        print(f"{node.name}: {rate:.0f} of {limit:.0f} possible puts per second")
        assert MIN_EFFICIENCY * limit < rate < limit
        for size in (300_000, MAX_VALUE_BYTES):
            cluster.client(node).put("/kv/app/large", os.urandom(size))
    findings = cluster.client(user=ADMIN).get("/doctor").json()["findings"]
    assert [finding for finding in findings if finding["severity"] != "notice"] == []
