"""A node without a quorum may have missed a login, and clients take a rejected token to be final."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from fixture.client import StatusError
from fixture.cluster import SHARDED

UNKNOWN_TOKEN = "parley-ab-cd"
REQUESTS = [
    ("native", "PUT", "/kv/app/key", b""),
    ("native", "PUT", f"/ns/{SHARDED}/kv/key", b""),
    # A large body is checked before it is complete.
    ("native", "PUT", "/kv/app/key", bytes(200_000), {"Content-Length": "1000000"}),
    ("etcd", "POST", "/v3/kv/put", {"key": "aw=="}),
    ("consul", "PUT", "/v1/kv/app/key", b""),
]


def test_only_a_node_with_a_quorum_rejects_a_token(cluster):
    def status(request):
        api, *arguments = request
        with pytest.raises(StatusError) as error:
            cluster.client(api=api, token=UNKNOWN_TOKEN).stream(*arguments)
        return error.value.status

    with ThreadPoolExecutor(len(REQUESTS)) as pool:
        assert list(pool.map(status, REQUESTS)) == [401, 401, 401, 401, 403]
        for voter in cluster.voters[1:]:
            cluster.kill(voter)
        assert list(pool.map(status, REQUESTS)) == [503, 503, 503, 503, 500]
