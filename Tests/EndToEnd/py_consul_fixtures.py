"""Replaces py-consul's conftest.py, which needs Docker: each test gets a new server from the command in SERVER."""

import contextlib
import os
import shlex
import subprocess
import tempfile
import time
import types

import pytest
import requests

PORT = 8500  # The tests aim health checks at this port.
API = f"http://127.0.0.1:{PORT}/v1"
START_SECONDS = 30


def wait_until_ready():
    deadline = time.monotonic() + START_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(requests.RequestException):
            # Consul adds the tagged addresses when its agent has first synchronized with the catalog.
            if any(node["TaggedAddresses"] for node in requests.get(f"{API}/catalog/nodes", timeout=10).json()):
                return
        time.sleep(0.05)
    raise TimeoutError("the server is not ready")


@pytest.fixture
def consul_instance():
    with tempfile.TemporaryDirectory() as directory:
        server = subprocess.Popen(shlex.split(os.environ["SERVER"]), cwd=directory)
        try:
            wait_until_ready()
            version = requests.get(f"{API}/agent/self", timeout=10).json()["Config"]["Version"]
            yield types.SimpleNamespace(port=PORT, version=version)
        finally:
            server.kill()
            server.wait()


@pytest.fixture
def acl_consul_instance():
    pytest.skip("needs the ACL configuration of a later Consul")


@pytest.fixture
def consul_port(consul_instance):
    return consul_instance.port, consul_instance.version
