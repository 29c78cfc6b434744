"""A real Nomad agent on a voter's Consul port. It keeps deploying a service, whose template follows a key."""

import signal
import sys
from contextlib import suppress
from pathlib import Path

from fixture import programs
from fixture.client import LOOPBACK
from fixture.waiting import TIMEOUT_SECONDS, wait_until
from workloads.processes import running

from .cluster import DEFAULT
from .load import Load

INTERVAL_SECONDS = 5
STEPS_PER_DEPLOYMENT = 12
SERVICE_PORT = 8080
KEY = "greeting"
AGENT_FILE = Path(__file__).with_name("nomad-agent.hcl")
JOB_FILE = Path(__file__).with_name("nomad-job.hcl")
VARIABLES = {"NOMAD_ADDR": f"http://{LOOPBACK}:4646", "CHECKPOINT_DISABLE": "1"}


class Nomad(Load):
    def __init__(self, cluster, cleanup):
        super().__init__("deployments and templates of Nomad", INTERVAL_SECONDS)
        self._directory = cluster.directory / "nomad"
        self._store = cleanup.enter_context(cluster.library_client(DEFAULT, 1))
        consul = {
            "CONSUL_HTTP_ADDR": f"{LOOPBACK}:{cluster.voters[0].ports['consul']}",
            "CONSUL_HTTP_SSL": "true",
            "CONSUL_CACERT": str(cluster.ca),
            # Not the token that rotates, because Nomad reads it only at its start.
            "CONSUL_HTTP_TOKEN": cluster.create_token()["token"],
        }
        command = ["nomad", "agent", "-dev", f"-bind={LOOPBACK}", f"-config={AGENT_FILE}", f"-data-dir={self._directory}"]
        self._agent = cleanup.enter_context(running(command, cluster.directory / "nomad.log", **VARIABLES, **consul))
        cleanup.callback(self._stop_agent)

    def step(self, number):
        self._store.put(KEY, str(number))
        version, step = divmod(number, STEPS_PER_DEPLOYMENT)
        if step == 0:
            values = {"version": version, "port": SERVICE_PORT, "python": sys.executable}
            options = [f"-var={name}={value}" for name, value in values.items()]
            programs.run("nomad", "job", "run", "-detach", *options, JOB_FILE, **VARIABLES)
        # The template lists the instances whose check passes. Those of earlier versions must be gone.
        expected = f"{number} v{version}"
        wait_until(f"a template is '{expected}'", lambda: expected in self._templates())

    def _templates(self):
        # Nomad deletes the directories of old allocations at any time.
        with suppress(FileNotFoundError):
            for file in self._directory.glob("alloc/*/web/local/rendered"):
                yield file.read_text()

    def _stop_agent(self):
        """SIGKILL would leave its tasks' cgroups behind."""
        self._agent.send_signal(signal.SIGINT)
        self._agent.wait(TIMEOUT_SECONDS)
