"""Records one history of a namespace with `parley check`, through all nodes and from the start to the end."""

import json

from workloads.processes import running

from .report import say

CLIENT_OPTIONS = ["--clients=4", "--keys=4"]
OPERATIONS_PER_SECOND = 8
# SIGTERM ends the recording. This limit only allows for phases that take longer than planned.
EXTRA_SECONDS = 3600
VERDICT_SECONDS = 600
# The clients do not avoid nodes that are down.
MIN_ANSWERED_SHARE = 0.75


class History:
    """Recording begins at once. `problems` ends it, and waits for the verdict."""

    def __init__(self, cluster, binary, namespace, seconds, cleanup, *, rate=OPERATIONS_PER_SECOND, prefix=None):
        self.namespace = namespace
        self._log = cluster.directory / f"check-{namespace}.log"
        limit = seconds + EXTRA_SECONDS
        options = [
            *CLIENT_OPTIONS,
            *([f"--prefix={prefix}"] if prefix else []),
            f"--rate={rate}",
            f"--duration={limit}s",
            f"--operations={limit * rate}",
            f"--out={self._log.with_suffix('.jsonl')}",
        ]
        variables = {
            "PARLEY_ENDPOINTS": ",".join(map(cluster.url, cluster.nodes)),
            "PARLEY_NS": namespace,
            "PARLEY_CA": str(cluster.ca),
            "PARLEY_TOKEN_FILE": str(cluster.token_file),
        }
        self._process = cleanup.enter_context(running([binary, "check", "--json", *options], self._log, **variables))

    def problems(self):
        if self._process.poll() is not None:
            yield "the recording has ended early"
        self._process.terminate()
        status = self._process.wait(VERDICT_SECONDS)
        lines = self._log.read_text().splitlines()
        if status != 0:
            yield f"parley check exited with {status}: {lines[-2:]}"
            return
        result = json.loads(next(line for line in lines if line.startswith("{")))
        counts = ", ".join(f"{result[field]} {field}" for field in ("operations", "answered", "refused", "unknown"))
        say(f"the history of {self.namespace}: {counts}")
        if result["answered"] < MIN_ANSWERED_SHARE * result["operations"]:
            yield "too few operations were answered"
