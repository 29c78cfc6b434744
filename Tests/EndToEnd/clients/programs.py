"""The programs under test: examples, and drivers that speak the protocol in README.md."""

import base64
import itertools
import json
import os
import shlex
import signal
import subprocess
import threading
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from nodes import ENVIRONMENT, eventually, same


def encoded(value: bytes) -> str:
    return base64.b64encode(value).decode()


class Program:
    def __init__(self, command: str, settings: dict[str, str], log: Path) -> None:
        self.lines: list[str] = []
        environment = ENVIRONMENT | {f"PARLEY_{name.upper()}": value for name, value in settings.items()}
        with log.open("ab") as errors:
            self._process = subprocess.Popen(
                shlex.split(command),
                env=environment,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                process_group=0,
            )
        threading.Thread(target=self._read, daemon=True).start()

    def printed(self, word: str) -> list[str]:
        """Returns the rest of each line that starts with this word."""
        self.assert_running()
        return [rest for first, _, rest in (line.partition(" ") for line in self.lines) if first == word]

    def assert_running(self) -> None:
        assert self._process.poll() is None, f"{self._process.args!r} exited with {self._process.returncode}"

    @contextmanager
    def paused(self) -> Iterator[None]:
        os.killpg(self._process.pid, signal.SIGSTOP)
        yield
        os.killpg(self._process.pid, signal.SIGCONT)

    def terminate(self) -> None:
        self._process.terminate()
        eventually("the exit after SIGTERM", lambda: self._process.poll() is not None)

    def kill(self) -> None:
        if self._process.poll() is None:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()

    def _read(self) -> None:
        for line in self._process.stdout or ():
            self._receive(line.decode().rstrip("\n"))

    def _receive(self, line: str) -> None:
        self.lines.append(line)


class Driver(Program):
    def __init__(self, command: str, settings: dict[str, str], log: Path) -> None:
        self._ids = itertools.count(1)
        self.events: defaultdict[int, list[Any]] = defaultdict(list)
        self.replies: dict[int, dict[str, Any]] = {}
        super().__init__(command, settings, log)

    def start(self, op: str, **fields: object) -> "Call":
        call = Call(self, next(self._ids), op)
        assert self._process.stdin
        line = json.dumps({"id": call.id, "op": op} | fields, default=encoded)
        self._process.stdin.write(f"{line}\n".encode())
        self._process.stdin.flush()
        return call

    def call(self, op: str, **fields: object) -> Any:
        return self.start(op, **fields).result()

    def _receive(self, line: str) -> None:
        message = json.loads(line)
        if "event" in message:
            self.events[message["id"]].append(message["event"])
        else:
            self.replies[message["id"]] = message


class Call:
    def __init__(self, driver: Driver, request_id: int, op: str) -> None:
        self._driver, self.id, self._op = driver, request_id, op

    def events(self) -> list[Any]:
        """Returns the events so far. The request must still be running."""
        same(self._reply(), None)
        return list(self._driver.events[self.id])

    def first(self, count: int) -> list[Any]:
        eventually(f"{count} events of {self._op}", lambda: len(self.events()) >= count)
        return self.events()[:count]

    def shows(self, items: dict[str, bytes]) -> None:
        """Waits until this is a mirror's latest state."""
        state = {"items": {key: encoded(value) for key, value in items.items()}}
        eventually(f"the mirror to show {items}", lambda: self.events()[-1:] == [state])

    def result(self) -> Any:
        reply = eventually(f"the result of {self._op}", self._reply)
        assert "result" in reply, f"{self._op} failed: {reply}"
        return reply["result"]

    def fails(self, *errors: str) -> None:
        reply = eventually(f"the failure of {self._op}", self._reply)
        assert reply.get("error") in errors, f"{self._op}: wanted one of {errors}, got {reply}"

    def stop(self) -> None:
        self._driver.call("stop", target=self.id)
        self.result()

    def _reply(self) -> dict[str, Any] | None:
        self._driver.assert_running()
        return self._driver.replies.get(self.id)
