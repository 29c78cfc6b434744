"""consul_libraries.py py-consul|patroni ADDRESS PREFIX WEB_PORT: uses Consul's API through that library."""

import sys
import threading
import time

import consul
from patroni.dcs import get_dcs

part, address, prefix, web = sys.argv[1:]
host, port = address.split(":")
client = consul.Consul(host, int(port))


def eventually(condition):
    for _ in range(50):
        if condition():
            return
        time.sleep(0.2)
    raise AssertionError("the condition was not met in time")


if part == "py-consul":
    assert client.kv.put(prefix + "/py", b"\x00\xff", flags=5)
    index, item = client.kv.get(prefix + "/py")
    assert (item["Value"], item["Flags"]) == (b"\x00\xff", 5)
    threading.Timer(0.5, consul.Consul(host, int(port)).kv.put, [prefix + "/py", "new"]).start()
    assert client.kv.get(prefix + "/py", index=index, wait="10s")[1]["Value"] == b"new"
    s = client.session.create(ttl=10, lock_delay=0, behavior="delete")
    assert (
        client.kv.put(prefix + "/py", "mine", acquire=s)
        and client.session.renew(s)["ID"] == s
        and client.session.destroy(s)
    )
    assert client.kv.get(prefix + "/py")[1] is None
    assert client.agent.service.register(prefix + "-py", port=int(web), check=consul.Check.ttl("30s"))
    assert client.agent.check.ttl_pass("service:" + prefix + "-py")
    eventually(lambda: len(client.health.service(prefix + "-py", passing=True)[1]) == 1)
    assert client.agent.service.deregister(prefix + "-py")
else:
    a, b = (
        get_dcs(
            {
                "name": name,
                "scope": prefix,
                "namespace": "/" + prefix,
                "ttl": 30,
                "loop_wait": 10,
                "retry_timeout": 10,
                "consul": {"host": address, "register_service": True, "service_check_interval": "1s"},
            }
        )
        for name in "ab"
    )
    assert a.get_cluster().leader is None and a.initialize(sysid="1") and not b.initialize(sysid="2")
    assert a.attempt_to_acquire_leader() and not b.attempt_to_acquire_leader()
    assert a.touch_member(
        {
            "role": "primary",
            "state": "running",
            "api_url": f"http://127.0.0.1:{web}/patroni",
            "conn_url": f"postgres://127.0.0.1:{web}/postgres",
        }
    )
    eventually(lambda: len(client.health.service(prefix, tag="primary", passing=True)[1]) == 1)
    cluster = b.get_cluster()
    assert cluster.leader.name == "a" and [m.name for m in cluster.members] == ["a"]
    assert a.update_leader(a.get_cluster(), None) and a.write_sync_state("a", ["b"], 0, version=0)
    b.watch(cluster.leader.version, 0)
    assert not b.watch(cluster.leader.version, 1.5), "woken although the leader key is the same"
    threading.Timer(0.5, a.delete_leader, [cluster.leader]).start()
    assert b.watch(cluster.leader.version, 10) and b.attempt_to_acquire_leader()
    assert a.deregister_service(prefix + "/a")
    eventually(lambda: client.health.service(prefix)[1] == [])
