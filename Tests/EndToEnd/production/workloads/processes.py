"""Background programs and their credentials."""

import subprocess
from contextlib import contextmanager

from fixture import programs


@contextmanager
def running(command, log, **variables):
    with log.open("ab") as output:
        process = subprocess.Popen(
            command, env=programs.environment() | variables, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def connection(cluster):
    """Returns the variables of an anonymous command."""
    return {
        "PARLEY_ENDPOINTS": ",".join(map(cluster.url, cluster.nodes)),
        "PARLEY_CA": f"{cluster.certificates}/ca.crt",
        "PARLEY_TIMEOUT": "30s",
    }
