"""The list of scenarios, and the context in which each one runs."""

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from typing import TypeVar

from nodes import Cluster
from programs import Driver, Program

P = TypeVar("P", bound=Program)


@dataclass
class Context:
    """Starts programs. By default they try the Raft leader first, so that its failure hits them."""

    cluster: Cluster
    commands: dict[str, str]
    cleanup: ExitStack
    # The operations that the driver lacks.
    without: frozenset[str] = frozenset()

    def driver(self, **settings: str) -> Driver:
        return self._start(Driver, self.commands["driver"], {"timeout": "20s"} | settings)

    def example(self, name: str, argument: str = "", **settings: str) -> Program:
        return self._start(Program, f"{self.commands[name]} {argument}", settings)

    def _start(self, kind: type[P], command: str, settings: dict[str, str]) -> P:
        if "endpoints" not in settings:
            settings["endpoints"] = self.cluster.endpoints(self.cluster.leader())
        program = kind(command, self.cluster.credentials | settings, self.cluster.directory / "programs.log")
        self.cleanup.callback(program.kill)
        return program


@dataclass(frozen=True)
class Scenario:
    name: str
    run: Callable[[Context], None]
    needs: str
    quick: bool
    tls: bool


SCENARIOS: list[Scenario] = []


def scenario(
    *, needs: str = "driver", quick: bool = False, tls: bool = False
) -> Callable[[Callable[[Context], None]], None]:
    """Registers a scenario. The quick ones share a cluster, and each other one gets its own."""
    return lambda run: SCENARIOS.append(Scenario(run.__name__, run, needs, quick, tls))
