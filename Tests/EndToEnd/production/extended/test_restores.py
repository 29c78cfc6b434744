"""What a restore must learn from the backups alone."""

import contextlib
import datetime
import time

import pytest
from fixture.client import StatusError
from fixture.cluster import ADMIN
from fixture.waiting import wait_until

pytestmark = pytest.mark.cluster(hosts=0, shards=4)
ACQUIRE = "/ns/lost/locks/job/acquire?ttl=200s"
# Incremental files follow every second.
BACKUP_SECONDS = 3


def run(cluster, *arguments):
    return cluster.parley(*arguments, f"--endpoints={cluster.url(cluster.voters[0])}")


def create_and_back_up(cluster, **fields):
    """Returns a time to which the namespace can be restored."""
    cluster.declare_fault()
    cluster.create_namespace("lost", **fields)
    time.sleep(BACKUP_SECONDS)
    now = datetime.datetime.now(datetime.UTC).strftime("%FT%TZ")
    time.sleep(BACKUP_SECONDS)
    return now


@pytest.mark.parametrize("event", ["move", "restore"])
def test_later_lock_is_not_granted_again(cluster, event):
    admin = cluster.client(user=ADMIN)
    before = create_and_back_up(cluster, nodes=["n1"])
    if event == "move":
        run(cluster, "ns", "set", "lost", "--nodes=n2")
        wait_until("it has moved", lambda: admin.get("/ns/lost").json()["nodes"] == ["n2"])
    else:
        run(cluster, "ns", "restore", "lost", "--confirm=lost")
    time.sleep(BACKUP_SECONDS)
    admin.post(ACQUIRE)
    time.sleep(BACKUP_SECONDS)
    # Under another name, no running replica reports the lock.
    run(cluster, "ns", "restore", "lost", f"--at={before}", "--as=copy")
    with pytest.raises(StatusError, match="lock_held"):
        admin.post(ACQUIRE.replace("lost", "copy"))
    for name in ("lost", "copy"):
        cluster.delete_namespace(name)


def test_lock_delays_only_its_shard(cluster):
    admin = cluster.client(user=ADMIN)
    before = create_and_back_up(cluster, shards=3)
    admin.post(ACQUIRE)
    run(cluster, "ns", "restore", "lost", f"--at={before}", "--confirm=lost")
    with pytest.raises(StatusError, match="lock_held"):
        admin.post(ACQUIRE)
    granted = 0
    for number in range(12):
        with contextlib.suppress(StatusError):
            admin.post(f"/ns/lost/locks/other{number}/acquire")
            granted += 1
    assert 0 < granted < 12
    cluster.delete_namespace("lost")


@pytest.mark.parametrize("layout", [{"shards": 3}, {"shards": 2, "depth": 1}])
def test_shard_is_not_reverted_from_another_layout(cluster, layout):
    before = create_and_back_up(cluster, **layout)
    cluster.delete_namespace("lost")
    cluster.create_namespace("lost", shards=2)
    with pytest.raises(ChildProcessError, match="divides its keys differently"):
        run(cluster, "revert", "--ns=lost.1", "--all", f"--from={cluster.backup_directory}", f"--to={before}", "--yes")
    cluster.delete_namespace("lost")
