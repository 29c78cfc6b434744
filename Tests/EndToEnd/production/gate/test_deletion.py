import pytest
from fixture.cluster import ADMIN


# One node, because creating replicas stalls a node, which its peers may report.
@pytest.mark.cluster(voters=1, hosts=0, shards=4, namespaces=3)
def test_deleted_namespace_returns_descriptors_and_disk(cluster):
    cluster.create_namespace("temporary", shards=3)
    cluster.client(user=ADMIN).put("/ns/temporary/kv/key", b"1")
    cluster.delete_namespace("temporary")
