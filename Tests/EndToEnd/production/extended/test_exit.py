"""Exit handlers free OpenSSL's state, which a detached thread may still use, so none may run."""

import pytest
from fixture import programs
from fixture.waiting import TIMEOUT_SECONDS

HANDLER = "__attribute__((destructor)) static void handler(void) { __builtin_abort(); }"


@pytest.mark.cluster(voters=1, hosts=0, shards=0)
def test_a_stopped_node_runs_no_exit_handlers(cluster):
    source = cluster.directory / "handler.c"
    library = source.with_suffix(".so")
    source.write_text(HANDLER)
    programs.run("cc", "-shared", "-fPIC", "-o", library, source)
    node = cluster.voters[0]
    cluster.kill(node)
    node.start([cluster.binary, "serve", *cluster.options(node)], programs.environment() | {"LD_PRELOAD": library})
    cluster.wait_until_available(node, "/readyz")
    node.process.terminate()
    assert node.process.wait(TIMEOUT_SECONDS) == 0
    cluster.kill(node)
