"""A namespace is ready only when its Raft group has finished a move."""

import time

import pytest
from fixture.cluster import ADMIN
from fixture.waiting import TIMEOUT_SECONDS

PATH = "/ns/moved"
ROUNDS = 5


def wait_until_ready(admin):
    """Polls without a pause, because the last step of a move takes only milliseconds."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while admin.get(PATH).json()["state"] != "ready":
        assert time.monotonic() < deadline


@pytest.mark.cluster(shards=4, sync_delay_ms=0)
def test_ready_namespace_has_no_former_replica(cluster, checks):
    checks.allow_moves()
    admin = cluster.client(user=ADMIN)
    cluster.create_namespace("moved", nodes=["n1", "n2", "n3"])
    for third in ["n4", "n3"] * ROUNDS:
        nodes = ["n1", "n2", third]
        cluster.declare_fault()
        admin.request("PATCH", PATH, {"nodes": nodes})
        wait_until_ready(admin)
        verification = admin.get(f"{PATH}/verify").json()
        assert verification["result"] == "consistent", verification
        assert sorted(member["name"] for member in verification["members"]) == nodes
    cluster.delete_namespace("moved")
