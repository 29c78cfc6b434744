"""The instances and sessions of a Consul host follow the node on its machine."""

import time

import pytest
from fixture.cluster import ADMIN
from fixture.waiting import poll, wait_until

OUTAGE_SECONDS = 70
# A failure would be recorded within about a second.
OBSERVATION_SECONDS = 5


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


@pytest.mark.cluster(hosts=0, shards=0, isolated=True, machines=True)
@pytest.mark.parametrize("is_dead", [False, True])
def test_removal_right_after_a_death_ends_consul_sessions(cluster, checks, is_dead):
    leader = cluster.leader()
    removed = next(node for node in cluster.voters[1:] if node != leader)
    checks.allow_moves()
    cluster.declare_fault()
    local = cluster.client(removed, ADMIN, "consul")
    local.put("/v1/agent/service/register", {"Name": "web", "Port": 80})
    local.put("/v1/session/create", {})
    consul = cluster.client(leader, ADMIN, "consul")
    if is_dead:
        cluster.kill(removed)
    cluster.parley("members", "remove", removed.name, "--wait=30s", f"--endpoints={cluster.url(leader)}")
    if is_dead:
        wait_until("the session ends", lambda: not consul.get("/v1/session/list").json())
        wait_until("the instance goes", lambda: not consul.get("/v1/health/service/web").json())
    else:
        assert not poll(lambda: not consul.get("/v1/session/list").json(), OBSERVATION_SECONDS)
        cluster.kill(removed)
