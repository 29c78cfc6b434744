"""A cluster of Parley, or of the etcd in $ETCD, whose nodes can be limited to a share of a core.

$NODE_LOG names a file that keeps the nodes' logs.
"""

import base64
import contextlib
import hashlib
import http.client
import json
import os
import ssl
import subprocess
import tempfile
import time
from pathlib import Path

PARLEY = os.environ["PARLEY_BIN"]
ETCD = os.environ.get("ETCD")
PORT = int(os.environ["PORT"])
PERIOD_MICROSECONDS = 20_000
IS_CGROUP_V1 = Path("/sys/fs/cgroup/cpu/cpu.cfs_quota_us").exists()
CGROUPS = Path("/sys/fs/cgroup", "cpu" * IS_CGROUP_V1)


def b64(text):
    return base64.b64encode(text.encode()).decode()


class Client:
    def __init__(self, port, tls=None, source="127.0.0.1", timeout=30):
        options = {"timeout": timeout, "source_address": (source, 0), **({"context": tls} if tls else {})}
        self.connection = (http.client.HTTPSConnection if tls else http.client.HTTPConnection)("127.0.0.1", port, **options)

    def call(self, method, target, body=None, token=None, accept="*/*"):
        """Returns the status, which is 0 without a response, and the body."""
        headers = {"Accept": accept} | ({"Authorization": f"Bearer {token}"} if token else {})
        if isinstance(body, (dict, list)):
            body = json.dumps(body).encode()
            headers["Content-Type"] = "application/json"
        try:
            self.connection.request(method, target, body, headers)
            response = self.connection.getresponse()
            return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            return 0, repr(error).encode()

    def require(self, *arguments):
        deadline = time.monotonic() + 60
        while (result := self.call(*arguments))[0] // 100 != 2:
            assert time.monotonic() < deadline, (arguments[:2], result)
            time.sleep(0.2)
        return json.loads(result[1].splitlines()[0])


class Cluster(contextlib.ExitStack):
    def __init__(self, size=3, memory_mib=512, has_tls=False):
        super().__init__()
        self.native = [PORT + i for i in range(size)]
        self.etcd = [PORT + 10 + i for i in range(size)]
        self.consul = [PORT + 20 + i for i in range(size)]
        self.memory_mib = memory_mib
        self.scheme = "https" if has_tls else "http"
        self.tls = None
        self.is_capped = False
        self.environment = {**os.environ, "PARLEY_ENDPOINTS": ",".join(map(self.url, self.native))}

    def url(self, port):
        return f"{self.scheme}://127.0.0.1:{port}"

    def spawn(self, *command):
        with open(os.environ.get("NODE_LOG", f"{self.directory}/log"), "a") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log, env=self.environment)
        self.callback(lambda: (process.kill(), process.wait()))
        return process

    def parley(self, *arguments):
        return subprocess.run([PARLEY, *arguments], env=self.environment, capture_output=True, text=True, check=False)

    def start(self):
        self.directory = self.enter_context(tempfile.TemporaryDirectory())
        self.groups = self.enter_context(contextlib.ExitStack())
        self.authority = f"{self.directory}/ca.crt"
        if self.scheme == "https":
            for number in range(len(self.native)):
                self.parley("certs", self.directory, "--node", f"n{number}=127.0.0.1").check_returncode()
            self.tls = ssl.create_default_context(cafile=self.authority)
            self.environment["PARLEY_CA"] = self.authority
        self.nodes = [self.spawn(*self.command(number)) for number in range(len(self.native))]
        for port in self.etcd:
            Client(port, self.tls).require("POST", "/v3/kv/put", {"key": b64("ready")})
        self.gateway = Client(self.etcd[0], self.tls)
        self.client = Client(self.native[0], self.tls)

    def command(self, number):
        path = f"{self.directory}/n{number}"
        members = ",".join(f"n{i}={self.url(port)}" for i, port in enumerate(self.native))
        flags = {"name": f"n{number}", "data-dir": path}
        if ETCD:
            flags |= dict.fromkeys(["listen-peer-urls", "initial-advertise-peer-urls"], self.url(self.native[number]))
            flags |= dict.fromkeys(["listen-client-urls", "advertise-client-urls"], self.url(self.etcd[number]))
            flags |= {"initial-cluster": members, "election-timeout": 500}
            if self.tls:
                flags |= {"cert-file": f"{path}.crt", "key-file": f"{path}.key", "peer-auto-tls": "true"}
        else:
            ports = {"listen": self.native, "listen-etcd": self.etcd, "listen-consul": self.consul}
            flags |= {name: f"127.0.0.1:{numbers[number]}" for name, numbers in ports.items()}
            flags |= {"cluster": members, "memory-limit": f"{self.memory_mib}MiB"}
            if self.tls:
                flags |= {"tls-cert": f"{path}.crt", "tls-key": f"{path}.key", "tls-ca": self.authority}
        return ([ETCD] if ETCD else [PARLEY, "serve"]) + [f"--{name}={value}" for name, value in flags.items()]

    def fill(self, prefix, count, size=100, namespace="default"):
        step = 128 if ETCD else 5_000
        for first in range(0, count, step):
            numbers = range(first, min(count, first + step))
            items = {f"{prefix}{n:07}": f"{n * 2_654_435_761 % 10**9:09}".ljust(size, "v") for n in numbers}
            if ETCD:
                puts = [{"request_put": {"key": b64(key), "value": b64(value)}} for key, value in items.items()]
                self.gateway.require("POST", "/v3/kv/txn", {"success": puts})
            else:
                lines = "".join(f'{{"key":"{key}","value":"{value}"}}\n' for key, value in items.items())
                self.client.require("POST", f"/ns/{namespace}/kv?timeout=30s", lines)

    def add_users(self, count, password):
        """Creates u0, u1 and so on, who may do everything, and enables authentication."""
        names = [f"u{number}" for number in range(count)]
        if ETCD:
            for name in ["root", *names]:
                self.gateway.require("POST", "/v3/auth/user/add", {"name": name, "password": password})
                self.gateway.require("POST", "/v3/auth/user/grant", {"user": name, "role": "root"})
            self.gateway.require("POST", "/v3/auth/enable", {})
            return
        token = self.client.require("POST", "/auth/bootstrap")["token"]
        salt = os.urandom(16)
        digest = hashlib.scrypt(password.encode(), salt=salt, n=1 << 14, r=8, p=5, dklen=32)
        for name in names:
            user = {"password_hash": f"scrypt:14:8:5:{salt.hex()}:{digest.hex()}", "roles": ["admin"]}
            self.client.require("PUT", f"/auth/users/{name}", user, token)
        self.client.require("PUT", "/auth?enabled=true", b"", token)

    def cap(self, percent):
        for node in self.nodes:
            self.limit(self.add_group(CGROUPS / f"parley-overload-{node.pid}"), percent, "cgroup.procs", node.pid)

    def cap_threads(self, percent):
        """Gives each existing thread its own quota. Handshakes have none, or connecting would time out."""
        self.is_capped = True
        for node in self.nodes:
            parent = self.add_group(CGROUPS / f"parley-overload-{node.pid}")
            (parent / "cgroup.procs").write_text(str(node.pid))
            if not IS_CGROUP_V1:
                (parent / "cgroup.subtree_control").write_text("+cpu")
            for task in Path(f"/proc/{node.pid}/task").iterdir():
                group = self.add_group(parent / task.name)
                if not IS_CGROUP_V1:
                    (group / "cgroup.type").write_text("threaded")
                share = 100 if (task / "comm").read_text() == "handshakes\n" else percent
                self.limit(group, share, "tasks" if IS_CGROUP_V1 else "cgroup.threads", task.name)

    def add_group(self, group):
        group.mkdir()
        self.groups.callback(group.rmdir)
        return group

    def limit(self, group, percent, members, member):
        quota = PERIOD_MICROSECONDS * percent // 100
        limits = {"cpu.max": f"{quota} {PERIOD_MICROSECONDS}"}
        if IS_CGROUP_V1:
            limits = {"cpu.cfs_period_us": PERIOD_MICROSECONDS, "cpu.cfs_quota_us": quota}
        for name, value in {**limits, members: member}.items():
            (group / name).write_text(str(value))

    def term(self):
        return int(self.gateway.require("POST", "/v3/kv/put", {"key": b64("ready")})["header"]["raft_term"])

    def peak_mib(self):
        reports = [Path(f"/proc/{node.pid}/status").read_text() for node in self.nodes]
        return max(int(report.split("VmHWM:")[1].split()[0]) for report in reports) >> 10
