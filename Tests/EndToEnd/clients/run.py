"""Runs the client library scenarios. See README.md."""

import argparse
import importlib
import shutil
import signal
import sys
import tempfile
import time
import traceback
from contextlib import ExitStack
from pathlib import Path

from harness import SCENARIOS, Context, Scenario
from nodes import NODES, Cluster

PROGRAMS = ("driver", "leader", "config", "worker")
MODULES = (
    "requests",
    "routing",
    "watches",
    "topics",
    "participants",
    "locks",
    "stopping",
    "tasks",
    "services",
    "credentials",
    "examples",
)


def passes(scenario: Scenario, cluster: Cluster, commands: dict[str, str], without: frozenset[str]) -> bool:
    started = time.monotonic()
    try:
        with ExitStack() as cleanup:
            scenario.run(Context(cluster, commands, cleanup, without))
    except (AssertionError, LookupError, OSError, TypeError):
        print(
            f"FAILED: {scenario.name}; logs are in {cluster.directory}\n{traceback.format_exc()}", flush=True
        )
        return False
    print(f"ok: {scenario.name} ({time.monotonic() - started:.1f} s)", flush=True)
    return True


def failures_on_one_cluster(
    scenarios: list[Scenario], commands: dict[str, str], options: argparse.Namespace
) -> int:
    directory = Path(tempfile.mkdtemp(prefix="parley-clients."))
    cluster = Cluster(directory, tls=scenarios[0].tls or options.secure)
    without = frozenset(options.without.split(","))
    try:
        cluster.start(*NODES)
        if options.secure and not scenarios[0].tls:  # Those with TLS create their own credentials.
            cluster.secure()
        failures = sum(not passes(scenario, cluster, commands, without) for scenario in scenarios)
    finally:
        cluster.kill(*NODES)
    if not failures:
        shutil.rmtree(cluster.directory)
    return failures


def main() -> int:
    sys.path.append(str(Path(__file__).resolve().parents[1]))  # For the production fixture's issuer.
    for module in MODULES:
        importlib.import_module(f"scenarios.{module}")
    parser = argparse.ArgumentParser(description=__doc__)
    for program in PROGRAMS:
        parser.add_argument(f"--{program}", metavar="COMMAND")
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--secure", action="store_true")
    parser.add_argument("--without", default="", metavar="OP,...")
    parser.add_argument("--list", action="store_true")
    parser.add_argument("names", nargs="*", metavar="SCENARIO")
    options = parser.parse_args()
    if options.list:
        print(*(each.name for each in SCENARIOS), sep="\n")
        return 0
    commands = {program: command for program in PROGRAMS if (command := getattr(options, program))}
    chosen = [each for each in SCENARIOS if each.needs in commands and (each.quick or not options.quick)]
    if unknown := set(options.names) - {each.name for each in chosen}:
        parser.error(f"no such scenario for these options: {', '.join(sorted(unknown))}")
    chosen = [each for each in chosen if each.name in options.names or not options.names]
    if not chosen:
        parser.error("no scenario matches; pass a driver or the examples")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Unwinding ends the child processes.
    groups = [[each for each in chosen if each.quick], *([each] for each in chosen if not each.quick)]
    failures = sum(failures_on_one_cluster(group, commands, options) for group in groups if group)
    print(f"{len(chosen) - failures} of {len(chosen)} scenarios passed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
