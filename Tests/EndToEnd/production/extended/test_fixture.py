"""The fixture's settings take effect, and each of its checks can fail a run."""

import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest
from fixture.cluster import ADMIN
from fixture.plugin import provider

DIRECTORY = Path(__file__).parent
SAMPLES_SECONDS = 300
FAILURES = {
    "namespace_left": [r"descriptors \(file\): n1", "disk: n1"],
    "connection_left": ["client connections: n1 has 1 left"],
    "values_left": ["memory: n1"],
    "undeclared_restart": ["election: n1 .* default", r"election: n1 .* sharded@\d+"],
    "warning_before_fault": [r"error: n1 logged: .*n1\.crt"],
    "exit_after_fault": ["exit: n1 exited with -9"],
    "failed_start": ["n1 has exited"],
    "known_but_fixed": ["XPASS"],
    "known_and_other_violation": ["disk: n1"],
    "known_and_failed_request": ["status 404"],
}


@pytest.fixture(scope="module")
def samples():
    # The samples use this run's ports.
    provider.discard()
    with tempfile.TemporaryDirectory() as directory:
        yield subprocess.run(
            [sys.executable, DIRECTORY.parent / "run.py", "samples", DIRECTORY / "samples.py"],
            env=os.environ | {"TMPDIR": directory},
            capture_output=True,
            text=True,
            timeout=SAMPLES_SECONDS,
            check=False,
        )


@pytest.mark.parametrize("name", FAILURES)
def test_sample_fails(samples, name):
    reports = [text for text in samples.stdout.split("\nsamples: ") if text.startswith(f"FAILED: test_{name}: ")]
    assert len(reports) == 1, samples.stdout
    for pattern in FAILURES[name]:
        assert re.search(pattern, reports[0]), reports[0]


def test_only_failures_keep_logs(samples):
    kept = {Path(name) for name in re.findall(r"^logs are in (.*)", samples.stdout, re.MULTILINE)}
    assert len(kept) == len(FAILURES)
    assert set(min(kept).parent.iterdir()) == kept
    assert all((directory / "n1.log").read_text() for directory in kept)


def test_summary_counts_samples(samples):
    assert samples.returncode == 1
    assert "samples: ok: test_clean " in samples.stdout
    assert "samples: expected failure: test_known: " in samples.stdout
    assert samples.stdout.splitlines()[-1] == f"2 passed, {len(FAILURES)} failed, 0 skipped"


def test_settings_take_effect(cluster):
    admin = cluster.client(user=ADMIN)
    placement = admin.get("/placement").json()["nodes"]
    assert len({node["zone"] for node in placement}) == cluster.settings.zones
    assert all(node["replicas"] > 0 for node in placement)
    roles = [member["role"] for member in admin.get("/cluster").json()["members"]]
    assert roles.count("learner") == cluster.settings.hosts
    start = time.monotonic()
    admin.put("/kv/synced", b"1")
    assert (time.monotonic() - start) * 1000 >= cluster.settings.sync_delay_ms
