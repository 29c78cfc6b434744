"""distant_puts.py DIRECTORY PORT PARLEY ETCD: prints the put rates of both systems, whose nodes are 150 ms apart."""

import json
import sys
from contextlib import ExitStack
from pathlib import Path

from fixture import programs
from fixture.client import LOOPBACK, Client
from fixture.cluster import Cluster
from fixture.distance import DISTANT
from fixture.settings import Settings
from fixture.waiting import wait_until
from workloads.processes import running

# Both systems have their defaults.
SETTINGS = Settings(
    hosts=0, shards=0, isolated=True, round_trip_ms=150, sync_delay_ms=0, tls=False, users=False, backups=False, election_timeout=None
)
ROUNDS = 3
ETCD_PORT_OFFSET = 50
# The node's role, the number of connections, and the size of the values.
WORKLOADS = [("leader", 64, "256"), ("follower", 64, "256"), ("leader", 16, "64KiB")]


def start_etcd(program, directory, ports, cleanup):
    """Peers use the port after the clients'."""
    peers = {port: f"http://{DISTANT}:{port + 1}" for port in ports}
    for port in ports:
        options = [
            f"--name=e{port}",
            f"--data-dir={directory}/etcd{port}",
            "--initial-cluster=" + ",".join(f"e{each}={url}" for each, url in peers.items()),
            f"--listen-client-urls=http://{LOOPBACK}:{port}",
            f"--advertise-client-urls=http://{LOOPBACK}:{port}",
            f"--listen-peer-urls=http://0.0.0.0:{port + 1}",
            f"--initial-advertise-peer-urls={peers[port]}",
        ]
        cleanup.enter_context(running([program, *options], directory / f"etcd{port}.log"))
    wait_until("etcd is healthy", lambda: all(Client(port, None, None).is_available("/health") for port in ports))


def is_etcd_leader(port):
    status = Client(port, None, None).post("/v3/maintenance/status", {}).json()
    return status["leader"] == status["header"]["member_id"]


def measure(program, system, leader, follower):
    for role, connections, size in WORKLOADS:
        port = leader if role == "leader" else follower
        options = [f"--endpoints=http://{LOOPBACK}:{port}", f"--connections={connections}", f"--value-size={size}"]
        options += ["--etcd"] if system == "etcd" else []
        result = json.loads(programs.run(program, "bench", "put", "--json", "--no-load", "--warm-up=2s", "--duration=4s", *options))
        title = f"{connections} connections to a {role}" + (", values of 64 KiB" if size == "64KiB" else "")
        print(json.dumps({"title": title, "system": system, "rate": result["requests_per_second"]}), flush=True)


def main(directory, port, parley, etcd):
    cluster = Cluster(SETTINGS, parley, Path(directory), int(port))
    etcd_ports = [int(port) + ETCD_PORT_OFFSET + 2 * number for number in range(SETTINGS.voters)]
    with ExitStack() as cleanup:
        cleanup.callback(cluster.stop)
        cluster.start()
        start_etcd(etcd, Path(directory), etcd_ports, cleanup)
        for _ in range(ROUNDS):
            leader = cluster.leader()
            follower = next(node for node in cluster.voters if node is not leader)
            measure(parley, "Parley", leader.ports["native"], follower.ports["native"])
            *etcd_followers, etcd_leader = sorted(etcd_ports, key=is_etcd_leader)
            measure(parley, "etcd", etcd_leader, etcd_followers[0])


if __name__ == "__main__":
    main(*sys.argv[1:])
