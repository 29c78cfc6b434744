"""The instances and sessions of a Consul host follow the node on its machine."""

import time

import pytest
from fixture.cluster import ADMIN
from fixture.waiting import wait_until

OUTAGE_SECONDS = 70


@pytest.mark.cluster(hosts=0, isolated=True, machines=True, port_namespace="team")
def test_only_a_confirmed_failure_ends_instances_and_sessions(cluster, checks):
    checks.allow_moves()
    cluster.declare_fault()
    cluster.create_namespace("team")
    for node in cluster.nodes:
        local = cluster.client(node, ADMIN, "consul")
        local.put("/v1/agent/service/register", {"Name": "web"})
        local.put("/v1/session/create", None)
    consul = cluster.client(user=ADMIN, api="consul")

    def passing():
        return [entry["Node"]["Node"] for entry in consul.get("/v1/health/service/web?passing&stale").json()]

    def sessions():
        return sorted(session["Node"] for session in consul.get("/v1/session/list?stale").json())

    _, second, third = cluster.nodes
    cluster.kill(second)
    cluster.kill(third)
    consul.close()
    time.sleep(OUTAGE_SECONDS)
    cluster.start_nodes(second)
    time.sleep(OUTAGE_SECONDS / 7)
    assert passing() == sessions() == ["n1", "n2", "n3"]
    wait_until("the machine has failed", lambda: passing() == sessions() == ["n1", "n2"], OUTAGE_SECONDS)
    cluster.start_nodes(third)
    wait_until("its instance is back", lambda: passing() == ["n1", "n2", "n3"])
    cluster.delete_namespace("team")
