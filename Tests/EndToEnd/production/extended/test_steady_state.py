"""Memory levels off once the caches are full. This load is heavier than that of the long soak."""

import base64
import statistics
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import pytest
from fixture.cluster import ADMIN, SHARDED, USER
from fixture.resources import KIB, MIB, measure

NAMESPACES = ("/ns/default", f"/ns/{SHARDED}")
# The number of outcomes that a Raft group keeps.
OUTCOMES = 131_072
KEYS = 20
# Idempotency records and finished tasks hold such values, so that few of them fill their caches.
VALUE = b"v" * (16 * KIB)
FILLING_ROUNDS = 1200
# A round has 17 requests.
ROUNDS_PER_SAMPLE = 60
WARM_UP_SAMPLES = 12
# Each snapshot returns about 15 MiB, which the node takes again over 35 samples. A third must span that cycle.
SAMPLES = 120
# This is 100 bytes for each request between the first third and the last.
ALLOWANCE = 8 * MIB


def fill_history_and_outcomes(cluster, namespace):
    admin = cluster.client(user=ADMIN)
    admin.request("PATCH", f"{namespace}/compaction?min_revisions=500&max_revisions=1000")
    leader = admin.get(f"{namespace}/leader").json()["url"]
    while admin.get(f"{namespace}/cluster").json()["revision"] < OUTCOMES:
        cluster.parley("bench", "put", "--no-load", "--keys=100", "--connections=256", "--duration=3s", f"--endpoints={leader}")


class Traffic:
    """Leaves a constant amount of data, although every lease, lock, session and task has a new name."""

    def __init__(self, cluster, node):
        self.native = cluster.client(node)
        self.etcd = cluster.client(node, api="etcd")
        self.consul = cluster.client(node, api="consul")

    def fill_caches(self, number):
        for namespace in NAMESPACES:
            self.native.stream("PUT", f"{namespace}/kv/{number % KEYS}?prev", VALUE, {"Idempotency-Key": str(uuid4())}).read()
        self.use_task()

    def use_everything(self, number):
        self.fill_caches(number)
        for namespace in NAMESPACES:
            self.native.get(f"{namespace}/kv/{number % KEYS}")
            self.use_lock(f"{namespace}/locks/{uuid4()}")
        self.use_etcd(base64.b64encode(uuid4().hex.encode()).decode())
        self.use_consul(uuid4())

    def use_lock(self, lock):
        token = self.native.post(f"{lock}/acquire?ttl=30s").json()["token"]
        self.native.post(f"{lock}/release?token={token}")

    def use_task(self):
        self.native.post("/tasks", {"kind": "steady"})
        task = self.native.post("/tasks/claim?worker=steady&kinds=steady&wait=10s").json()
        self.native.post(f"/tasks/{task['id']}/complete?token={task['token']}", VALUE)

    def use_etcd(self, key):
        lease = self.etcd.post("/v3/lease/grant", {"TTL": 30}).json()["ID"]
        self.etcd.post("/v3/kv/put", {"key": key, "value": key, "lease": lease})
        self.etcd.post("/v3/lease/revoke", {"ID": lease})

    def use_consul(self, key):
        session = self.consul.put("/v1/session/create", {"TTL": "30s", "Behavior": "delete", "LockDelay": "0s"}).json()["ID"]
        self.consul.put(f"/v1/kv/{key}?acquire={session}", b"1")
        self.consul.put(f"/v1/session/destroy/{session}", None)


def repeat(action, clients, rounds):
    with ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(lambda client: [action(client, number) for number in range(rounds // len(clients))], clients))


@pytest.mark.cluster(shards=1, memory_limit="256MiB", sync_delay_ms=0)
def test_memory_levels_off_once_the_caches_are_full(cluster, checks):
    checks.keep_data()
    admin = cluster.client(user=ADMIN)
    actions = ["read", "write", "acquire"]
    admin.put(f"/auth/roles/{USER}", {"grants": [{"resource": name, "actions": actions} for name in ("*", f"{SHARDED}/*")]})
    for namespace in NAMESPACES:
        fill_history_and_outcomes(cluster, namespace)
    clients = [Traffic(cluster, node) for node in cluster.nodes]
    repeat(Traffic.fill_caches, clients, FILLING_ROUNDS)
    samples = []
    for _ in range(WARM_UP_SAMPLES + SAMPLES):
        repeat(Traffic.use_everything, clients, ROUNDS_PER_SAMPLE)
        samples.append(measure(cluster.nodes))
    for node in cluster.nodes:
        memory = [sample[node].memory_bytes for sample in samples[WARM_UP_SAMPLES:]]
        first = statistics.median_low(memory[: SAMPLES // 3])
        last = statistics.median_low(memory[-SAMPLES // 3 :])
        print(f"{node.name}: {first // KIB} KiB in the first third, {last // KIB} KiB in the last")
        checks.expect(last <= first + ALLOWANCE, f"memory: {node.name} has grown by {(last - first) // KIB} KiB")
