"""A three-node cluster on loopback, and its faults."""

import json
import os
import shutil
import signal
import ssl
import subprocess
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
NODES = (0, 1, 2)
PORT = int(os.environ.get("PORT", "17071"))
DEADLINE = 60
NAMESPACES = ("default", "carts", "orders", "typo")
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("PARLEY_")}


def eventually(description: str, probe: Callable[[], T | None], seconds: float = DEADLINE) -> T:
    end = time.monotonic() + seconds
    while not (result := probe()):
        if time.monotonic() > end:
            raise AssertionError(f"timed out waiting for {description}")
        time.sleep(0.02)
    return result


def same(actual: object, expected: object) -> None:
    if actual != expected:
        raise AssertionError(f"wanted {expected!r:.1000}, got {actual!r:.1000}")


class Cluster:
    def __init__(self, directory: Path, *, tls: bool = False) -> None:
        self.directory = directory
        self.ca = directory / "certs/ca.crt" if tls else None
        self.urls = [f"{'https' if tls else 'http'}://127.0.0.1:{PORT + node}" for node in NODES]
        self._program = os.path.abspath(os.environ["PARLEY_BIN"])
        self._name = "first"
        self._root_token = ""
        # The settings that each program gets.
        self.credentials: dict[str, str] = {}
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        self._unreachable: set[int] = set()
        self.faults = (self.killed, self.paused, self.partitioned)
        if tls:
            self.command("certs", "certs", "--client=app", *(f"--node=n{node}=127.0.0.1" for node in NODES))

    def command(self, *arguments: str) -> str:
        settings = {
            "PARLEY_ENDPOINTS": ",".join(self.urls),
            "PARLEY_TIMEOUT": "30s",
            "PARLEY_CA": str(self.ca or ""),
            "PARLEY_AUTH_TOKEN": self._root_token,
        }
        environment = ENVIRONMENT | {name: value for name, value in settings.items() if value}
        done = subprocess.run(
            [self._program, *arguments],
            cwd=self.directory,
            env=environment,
            capture_output=True,
            text=True,
            timeout=DEADLINE,
            check=False,
        )
        assert done.returncode == 0, f"parley {arguments}: {done.stderr}"
        return done.stdout.strip()

    def start(self, *nodes: int, flags: Sequence[str] = ()) -> None:
        for node in nodes:
            command = [self._program, "serve", *self._identity(node), "--enable-faults", *flags]
            command += ["--listen", f"127.0.0.1:{PORT + node}"]
            if self.ca:
                command += [
                    f"--tls-cert=certs/n{node}.crt",
                    f"--tls-key=certs/n{node}.key",
                    f"--tls-ca={self.ca}",
                ]
            with (self.directory / f"n{node}.log").open("ab") as log:
                self._processes[node] = subprocess.Popen(
                    command,
                    cwd=self.directory,
                    env=ENVIRONMENT,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                )
        self._wait_ready()

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            if process := self._processes.pop(node, None):
                process.kill()
                process.wait()

    def replace(self, backup: str | None) -> None:
        """Starts another cluster at the same addresses, from a backup, or empty and without users."""
        self.kill(*NODES)
        self._name = "second"
        for node in NODES:
            shutil.rmtree(self.directory / f"n{node}")
            if backup:
                self.command("restore", backup, *self._identity(node))
        self.start(*NODES)

    @contextmanager
    def killed(self, node: int) -> Iterator[None]:
        self.kill(node)
        yield
        self.start(node)

    @contextmanager
    def paused(self, node: int) -> Iterator[None]:
        self._processes[node].send_signal(signal.SIGSTOP)
        self._unreachable.add(node)
        yield
        self._processes[node].send_signal(signal.SIGCONT)
        self._unreachable.remove(node)
        self._wait_ready()

    @contextmanager
    def partitioned(self, node: int) -> Iterator[None]:
        """Cuts a node off from its peers. Clients still reach it."""
        self.call("POST", "/faults/partition?ttl=5m", {"groups": [[f"n{node}"]]})
        self._unreachable.add(node)
        yield
        for each in NODES:
            same(self._attempt(each, "DELETE", "/faults")[0], 200)
        self._unreachable.remove(node)
        self._wait_ready()

    def leader(self) -> int:
        return int(self.call("GET", "/leader")["name"][1:])

    def transfer_leadership(self, node: int) -> None:
        def leads() -> bool:
            self._attempt(self.leader(), "POST", f"/leader/transfer?to=n{node}")
            return self.leader() == node

        eventually(f"n{node} to lead", leads)

    def fill(self, keys: list[str]) -> None:
        lines = (json.dumps({"key": key, "value": "1"}) + "\n" for key in keys)
        (self.directory / "keys.ndjson").write_text("".join(lines))
        self.command("import", "keys.ndjson")

    def create_inbox_gap(self, name: str) -> None:
        """Registers a participant, and moves it away from the node that has its message in memory."""
        same(self._attempt(0, "PUT", f"/participants/{name}?ttl=5m")[0], 201)
        same(self._attempt(0, "POST", f"/messages/{name}?delivery=reliable", "lost")[0], 202)
        eventually("the redirect", lambda: self._attempt(1, "GET", f"/inbox/{name}")[0] == 307)
        same(self._attempt(1, "PUT", f"/participants/{name}?ttl=5m&move")[0], 200)

    def endpoints(self, first: int) -> str:
        return ",".join(self.urls[first:] + self.urls[:first])

    def enable_authentication(self, *grants: str) -> None:
        """Also creates the user `app`, with only these grants."""
        self._root_token = self.command("auth", "bootstrap")
        self.command("role", "set", "app", *(f"--allow={grant}" for grant in grants))
        self.command("user", "set", "app", "--role", "app")
        self.command("auth", "enable")

    def secure(self) -> None:
        """Requires a token, and gives each program the CA and a token without administrative permissions."""
        file = self.directory / "app.token"
        self.credentials = {"ca": str(self.ca), "token_file": str(file)}
        self.enable_authentication(*(f"read,write,watch,acquire={name}/*" for name in NAMESPACES))
        file.write_text(self.create_token()["token"] + "\n")

    def create_token(self) -> dict[str, str]:
        token: dict[str, str] = self.call("POST", "/auth/tokens", {"user": "app"})
        for node in NODES:  # A linearizable read returns once the node knows the token.
            same(self._attempt(node, "GET", "/kv?count")[0], 200)
        return token

    def call(self, method: str, path: str, body: object = None) -> Any:
        """Sends a request to healthy nodes until one serves it. Returns its JSON, or None for a 404."""
        key = None if method == "GET" or path.startswith(("/faults", "/auth")) else uuid.uuid4().hex

        def attempt() -> tuple[int, bytes] | None:
            healthy = self._processes.keys() - self._unreachable
            responses = (self._attempt(node, method, path, body, key) for node in healthy)
            return next(
                (each for each in responses if each[0] < 500 and b"upgrade_unfinished" not in each[1]), None
            )

        status, data = eventually(f"{method} {path}", attempt)
        if status == 404 and method == "GET":
            return None
        assert status < 300, f"{method} {path}: {data!r}"
        return json.loads(data)

    def connect(self, node: int, timeout: float) -> HTTPConnection:
        if not self.ca:
            return HTTPConnection("127.0.0.1", PORT + node, timeout=timeout)
        context = ssl.create_default_context(cafile=self.ca)
        return HTTPSConnection("127.0.0.1", PORT + node, timeout=timeout, context=context)

    def _attempt(
        self, node: int, method: str, path: str, body: object = None, key: str | None = None
    ) -> tuple[int, bytes]:
        connection = self.connect(node, timeout=10)
        headers = {"Idempotency-Key": key} if key else {}
        if self._root_token:
            headers["Authorization"] = f"Bearer {self._root_token}"
        try:
            connection.request(method, path, None if body is None else json.dumps(body).encode(), headers)
            response = connection.getresponse()
            return response.status, response.read()
        except (OSError, HTTPException):
            return 503, b""
        finally:
            connection.close()

    def _identity(self, node: int) -> list[str]:
        members = ",".join(f"n{each}={self.urls[each]}" for each in NODES)
        return [
            f"--name=n{node}",
            f"--data-dir=n{node}",
            f"--cluster={members}",
            f"--cluster-name={self._name}",
        ]

    def _wait_ready(self) -> None:
        def is_ready(node: int) -> bool:
            assert self._processes[node].poll() is None, (self.directory / f"n{node}.log").read_text()[-500:]
            return self._attempt(node, "GET", "/readyz")[0] == 200

        eventually("ready nodes", lambda: all(map(is_ready, self._processes)))
