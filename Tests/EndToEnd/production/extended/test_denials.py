"""A node without a quorum may have missed a login or a grant, and clients take a denial to be final."""

import itertools
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from fixture.client import StatusError, lines
from fixture.cluster import ADMIN, SHARDED

UNKNOWN_TOKEN = "parley-ab-cd"
# The ordinary user has no permission for these keys.
FORBIDDEN = [
    ("native", "PUT", "/kv/key", b""),
    ("etcd", "POST", "/v3/kv/put", {"key": "aw=="}),
    ("consul", "PUT", "/v1/kv/key", b""),
]
REQUESTS = [
    *FORBIDDEN,
    ("native", "PUT", f"/ns/{SHARDED}/kv/key", b""),
    # A large body is checked before it is complete.
    ("native", "PUT", "/kv/key", bytes(200_000), {"Content-Length": "1000000"}),
]


def statuses(cluster, token, requests):
    def status(request):
        api, *arguments = request
        with pytest.raises(StatusError) as error:
            cluster.client(api=api, token=token).stream(*arguments)
        return error.value.status

    with ThreadPoolExecutor(len(requests)) as pool:
        return list(pool.map(status, requests))


def test_only_a_node_with_a_quorum_denies_a_request(cluster):
    assert statuses(cluster, UNKNOWN_TOKEN, REQUESTS) == [401, 401, 403, 401, 401]
    assert statuses(cluster, None, FORBIDDEN) == [403, 403, 403]
    for voter in cluster.voters[1:]:
        cluster.kill(voter)
    assert statuses(cluster, UNKNOWN_TOKEN, REQUESTS) == [503, 503, 500, 503, 503]
    assert statuses(cluster, None, FORBIDDEN) == [503, 503, 500]
    records = cluster.client(user=ADMIN).get("/audit?here&max=500").json()["items"]
    changed = [record.get("changed") for record in records if record["status"] in (500, 503)]
    assert changed == [False] * len(REQUESTS + FORBIDDEN)


@pytest.mark.cluster(hosts=0, shards=0)
def test_forbidden_etcd_watch_does_not_end_the_others(cluster):
    """Go's client gives up all watches of a stream that ends with "no leader"."""

    def responses():
        # The keys "app/k" and "k".
        requests = [json.dumps({"create_request": {"key": key}}) for key in ("YXBwL2s=", "aw==", "YXBwL2s=")]
        stream = cluster.client(api="etcd").stream("POST", "/v3/watch", "\n".join(requests).encode())
        return [json.loads(line)["result"].get("cancel_reason") for line in itertools.islice(lines(stream), len(requests))]

    assert responses() == [None, "rpc error: code = PermissionDenied desc = etcdserver: permission denied", None]
    for voter in cluster.voters[1:]:
        cluster.kill(voter)
    assert responses() == [None, "rpc error: code = Unavailable desc = etcdserver: no leader", None]
