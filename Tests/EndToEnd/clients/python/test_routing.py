"""The Python library's choice of replicas, without a cluster."""

import unittest

import httpx
from parley._routing import Layout, Router

RELAYED = {
    "Parley-Replicas": "http://b:1/ns/carts.16, https://c:1/ns/carts.16",
    "Parley-Sharding": "shards=48, depth=1",
    "Parley-Relayed-By": "http://a:1",
}
BOTH = {"http://b:1/ns/carts", "https://c:1/ns/carts"}


def learned(*nodes, mode="auto", is_anonymous=True):
    """Returns a router that has seen one relayed response, and whose probes succeed at once."""
    endpoints = [f"{node}/ns/carts" for node in nodes]
    router = Router(endpoints, mode, is_anonymous=is_anonymous, probe=lambda url: router.mark_ready(url))
    router.learn(endpoints[0], httpx.Headers(RELAYED))
    return router


def choices(router, path="/kv/ann%2Fapples"):
    return {router.choose(path) for _ in range(4)}


class Routing(unittest.TestCase):
    def test_hash_matches_the_manual_at_each_depth(self):
        vectors = {
            "ann": [16, 16, 16],
            "ann/apples": [19, 16, 19],
            "ann/apples/red": [34, 16, 19],
            "/ann": [16, 27, 16],
            "größe": [24, 24, 24],
        }
        for name, shards in vectors.items():
            self.assertEqual([Layout(48, depth).shard(name.encode()) for depth in range(3)], shards)

    def test_names_of_a_known_shard_go_to_its_replicas(self):
        router = learned("http://a:1")
        for path in ("/kv/ann%2Fapples", "/locks/ann/acquire", "/shards/16/leases"):
            self.assertEqual(choices(router, path), BOTH)
        for path in ("/kv/user42", "/kv", "/txn", "/inbox/ann"):
            self.assertEqual(choices(router, path), {None})

    def test_only_the_endpoints_get_credentials_unless_the_mode_allows_more(self):
        router = learned("http://a:1", "http://b:1", is_anonymous=False)
        self.assertEqual(choices(router), {"http://b:1/ns/carts"})
        self.assertEqual(choices(learned("http://a:1", mode="advertised", is_anonymous=False)), BOTH)
        self.assertEqual(choices(learned("http://a:1", mode="off")), {None})

    def test_client_does_not_bypass_its_proxy_or_leave_tls(self):
        self.assertEqual(choices(learned("http://proxy:1")), {None})
        self.assertEqual(choices(learned("https://a:1", mode="advertised")), {"https://c:1/ns/carts"})

    def test_failed_replica_is_avoided(self):
        router = learned("http://a:1")
        self.assertEqual(choices(router), BOTH)
        router.mark_failed("http://b:1/ns/carts")
        self.assertEqual(choices(router), {"https://c:1/ns/carts"})

    def test_new_count_replaces_all_routes(self):
        router = learned("http://a:1")
        divided = {"Parley-Replicas": "http://b:1/ns/carts.95", "Parley-Sharding": "shards=96, depth=1"}
        router.learn("http://a:1/ns/carts", httpx.Headers(RELAYED | divided))
        self.assertEqual(choices(router, "/shards/16/leases"), {None})
        self.assertEqual(choices(router, "/shards/95/leases"), {"http://b:1/ns/carts"})


if __name__ == "__main__":
    unittest.main()
