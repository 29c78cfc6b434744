"""Which replica serves a relayed request."""

from fixture.cluster import SHARDED


def test_stale_reads_stay_in_the_zone(cluster):
    zones = {node.name: index % cluster.settings.zones for index, node in enumerate(cluster.nodes)}
    for node in cluster.nodes:
        client = cluster.client(node)
        for shard in range(cluster.settings.shards):
            served_by = client.get(f"/ns/{SHARDED}.{shard}/kv?count&consistency=stale").headers["Parley-Node"]
            assert zones[served_by] == zones[node.name]
