"""Finds options that nothing reads: in the sources, and in the requests of every client command."""

import json
import re
import shlex
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

TEXT = re.compile(r'"""[\s\S]*?"""|#".*?"#|"(?:\\.|[^"\n])*"|//.*')
TYPE = re.compile(r"^( *)(?:\w+ )*(?:struct|class|extension) ([\w.]+).*\n(?=((?:.*\n)*?)\1\})", re.MULTILINE)
# Program reads --context from the arguments, and context show always prints JSON.
INDIRECT_OPTIONS = {"ClientOptions.context", "Show.json"}
# It applies itself when it is validated.
INDIRECT_GROUPS = {"TLSOptions"}
# They pass their command line on to parley-lab.
FORWARDING_FILE = "LabSubcommands.swift"

# The routes that apply a namespace, or reject one. All others ignore it.
SCOPED = re.compile(
    r"/ns/team/(kv|txn|watch|diff|compact|leases|locks|elections|semaphores|queues|barriers|groups|tasks"
    r"|topics|workers|schedules|jobs|snapshots|leader|transitions|verify|services|members(?!.*check-stop)"
    r"|auth/(quotas|check|whoami)|messages|inbox|participants|broadcast|events|state)\b"
    r"|/ns/team(\?|$)"
)
# The commands for which a 1 in each required argument is not enough.
ARGUMENTS = {
    "recover": ". --administrator a",
    "login": "a",
    "put": "k v",
    "delete": "k",
    "compact": "1",
    "txn": "-",
    "import": "-",
    "apply": "-f -",
    "revert": "--all --to 1",
    "job create": "1",
    "task batch": "-",
    "task cancel": "1",
    "task retry": "1",
    "ns set": "a --replicas 1",
    "ns delete": "a --confirm a",
    "placement set": "--pause",
    "role grant-permission": "r read k",
    "limit set": "u --requests 1",
    "broadcast": "--abstraction reliable m",
}
REJECTS_NAMESPACE = {"ns restore", "ns recover", "role grant-permission"}
WRITES_TOKEN_FILE = {"login", "auth bootstrap", "recover"}
# It sends nothing to a node that it can't verify, and never a credential. join.sh tests it.
NEEDS_TLS = {"ca"}
# Longer than any default, and shorter than the test's --timeout even for a renewal.
MIN_TIMEOUT_MS = 14_000
MIN_OPTIONS = 500
MIN_COMMANDS = 150


def code_of(path: Path) -> str:
    """Removes comments and strings, except for their interpolations."""
    return TEXT.sub(lambda text: " ".join(re.findall(r"\\#?\(([^)]*)", text[0])), path.read_text())


def protocols_of(declaration: str, code: str) -> set[str]:
    """Returns the protocols that a declaration adopts or inherits. Their extensions read options too."""
    adopted = set(re.findall(r"\w+", declaration.partition(":")[2]))
    inherited = [line for name in adopted for line in re.findall(rf"(?m)^protocol {name}:.*?(?= where| \{{)", code)]
    return adopted.union(*(protocols_of(line, code) for line in inherited))


def unread_options(sources: str) -> Iterator[str]:
    roots = [Path(sources, "CLI"), Path(sources, "Verification/parley-lab")]
    files = [code_of(path) for root in roots for path in root.rglob("*.swift") if path.name != FORWARDING_FILE]
    code = "\n".join(files)
    types = list(TYPE.finditer(code))
    accesses = set(re.findall(r"\b(\w+)\??\s*\.(?=(\w+))", code))
    variables = set(re.findall(r"\b(\w+): (?:\w+\.)*([A-Z]\w+)", code))
    extensions = [(each[2].split(".")[-1], each[3]) for each in types if "extension " in each[0]]
    count = 0
    for each in types:
        indent, owner, body = each.groups()
        pattern = rf"(?ms)^{indent}    @(?:Option|Flag|Argument|OptionGroup)\b.*?\bvar\s+`?(\w+)`?(?::\s+(\w+))?"
        adopted = {owner} | protocols_of(each[0].partition("\n")[0], code)
        scope = body + "".join(text for name, text in extensions if name in adopted)
        holders = [name for name, kind in variables if kind == owner]
        for name, kind in re.findall(pattern, body):
            count += 1
            # Neither a declaration, a label nor a member of another value.
            use = rf"(?:self\.|\.\.\.|(?<!var )(?<!var `)(?<![\w.])){name}\b(?!:)"
            is_read = re.search(use, scope) or any((holder, name) in accesses for holder in holders)
            if not is_read and f"{owner}.{name}" not in INDIRECT_OPTIONS and kind not in INDIRECT_GROUPS:
                yield f"nothing reads {owner}.{name}"
    if count < MIN_OPTIONS:
        yield f"only {count} options were found"


class Recorder(BaseHTTPRequestHandler):
    """Rejects every request, and keeps the first one of each command, whose number begins the path."""

    def reject(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        _, number, target = self.path.split("/", 2)
        self.server.requests.setdefault(int(number), (f"/{target}", self.headers.get("Authorization")))
        self.send_response_only(400)
        self.send_header("Parley-Node", "n1")
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_GET = do_PUT = do_POST = do_PATCH = do_DELETE = reject


def client_commands(command: dict, path: list[str]) -> Iterator[tuple[str, list[str]]]:
    """Yields the name and valid arguments of each command that has the connection options."""
    arguments = [(each.get("preferredName", {}).get("name"), each) for each in command.get("arguments", [])]
    if "context" in dict(arguments):
        words = [f"--{option}=1" if option else "1" for option, each in arguments if not each["isOptional"]]
        if any(each.get("valueName") == "command" for _, each in arguments):
            words += ["--", "true"]
        name = " ".join(path)
        yield name, shlex.split(ARGUMENTS[name]) if name in ARGUMENTS else words
    for child in command.get("subcommands", []):
        yield from client_commands(child, [*path, child["commandName"]])


def ignored_options(program: str, directory: str) -> Iterator[str]:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Recorder)
    server.requests = {}
    threading.Thread(target=server.serve_forever, daemon=True).start()
    Path(directory, "token").write_text("secret")
    Path(directory, "recovery-token").write_text("recovery")
    root = json.loads(subprocess.check_output([program, "--experimental-dump-help"]))["command"]
    commands = [each for each in client_commands(root, []) if each[0] not in NEEDS_TLS]

    def run(number: int, *options: str) -> subprocess.CompletedProcess:
        name, words = commands[number]
        url = f"http://127.0.0.1:{server.server_port}/{number}"
        line = [program, *name.split(), f"--endpoints={url}", "--timeout=47s", "--token-file=token", *options]
        return subprocess.run(
            line + words, cwd=directory, input="{}", text=True, capture_output=True, timeout=30, check=False
        )

    with ThreadPoolExecutor(4) as pool:
        results = list(pool.map(lambda number: run(number, "--ns=team"), range(len(commands))))
    for number, (name, _) in enumerate(commands):
        result = results[number]
        is_rejected = name in REJECTS_NAMESPACE and result.returncode == 2
        if is_rejected:
            result = run(number)
        if number not in server.requests:
            yield f"{name} sent nothing to --endpoints: {result.stderr}"
            continue
        target, credential = server.requests[number]
        # It consults the placement before the request that rejects a namespace.
        is_scoped = is_rejected or name == "members remove" or bool(SCOPED.match(target))
        if is_scoped == ("--ns has no effect" in result.stderr):
            yield f"{name} must either apply --ns or warn of it: {target}"
        if credential != "Bearer secret" and name not in WRITES_TOKEN_FILE:
            yield f"{name} ignores --token-file"
        if any(int(time) < MIN_TIMEOUT_MS for time in re.findall(r"[?&]timeout=(\d+)ms", target)):
            yield f"{name} ignores --timeout: {target}"
    if len(commands) < MIN_COMMANDS:
        yield f"only {len(commands)} commands were found"


if __name__ == "__main__":
    find = {"declared": unread_options, "shared": ignored_options}[sys.argv[1]]
    sys.exit("\n".join(find(*sys.argv[2:])) or None)
