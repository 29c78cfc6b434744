"""Runs the pods of a test API server as local processes, in place of a scheduler, a kubelet and cluster DNS.

Usage: pod_runner.py API_URL DIRECTORY DOCKERFILE (see helm-lib.sh)

Each pod gets a new address on the bridge `pods`, its user, a read-only root, and its volumes. In DIRECTORY:

  images/TAG/    is /usr/local/bin for that image tag
  held/POD       keeps the pod pending while it exists
  exec/POD       runs a command with the pod's network, files and environment
  logs/POD       has the output of all pods of that name
  volumes/UID/   is the volume of a claim
  etc/hosts      resolves a Service to its ready endpoints, and the pods of a headless Service
"""

import base64
import contextlib
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from http import HTTPStatus
from http.client import HTTPException
from pathlib import Path
from typing import Any

Object = dict[str, Any]
API, ROOT, DOCKERFILE = sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3])


def api(path: str, method: str = "GET", body: Object | None = None) -> Object:
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    data = json.dumps(body).encode() if body else None
    request = urllib.request.Request(API + path, data, {"Content-Type": kind}, method=method)
    with urllib.request.urlopen(request, timeout=60) as response:
        return dict(json.load(response))


def replace_file(path: Path, text: str, mode: int, group: int = 0) -> None:
    temporary = path.with_name(path.name + ".new")
    temporary.write_text(text)
    temporary.chmod(mode)
    os.chown(temporary, 0, group)
    temporary.replace(path)


def expand(text: str, variables: dict[str, str]) -> str:
    """Expands $(NAME) and $$ by the rules of Kubernetes."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda match: variables.get(match[1], match[0]) if match[1] else "$", text)


class Probe:
    def __init__(self, container: Object, kind: str, address: str, launcher: Path) -> None:
        self.spec = container[kind]
        self.ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        self.address = address
        self.launcher = launcher
        self.due = 0.0
        self.failures = 0
        self.result: bool | None = None

    def attempt(self) -> None:
        timeout = self.spec["timeoutSeconds"]
        if target := self.spec.get("httpGet"):
            url = f"{target['scheme'].lower()}://{self.address}:{self.ports[target['port']]}{target['path']}"
            urllib.request.urlopen(url, timeout=timeout).close()
        else:
            command = ["sh", self.launcher, *self.spec["exec"]["command"]]
            subprocess.run(command, capture_output=True, timeout=timeout, check=True)

    def poll(self) -> bool | None:
        """Probes if the period is over. Returns None until a success, or as many failures as the threshold."""
        if time.monotonic() >= self.due:
            self.due = time.monotonic() + self.spec["periodSeconds"]
            try:
                self.attempt()
                self.failures, self.result = 0, True
            except (OSError, HTTPException, subprocess.SubprocessError):
                self.failures += 1
                if self.failures >= self.spec["failureThreshold"]:
                    self.result = False
        return self.result


class Pod(threading.Thread):
    def __init__(self, manifest: Object, number: int) -> None:
        super().__init__(name=manifest["metadata"]["name"], daemon=True)
        self.metadata, self.spec = manifest["metadata"], manifest["spec"]
        (self.container,) = self.spec["containers"]
        self.namespace = f"/api/v1/namespaces/{self.metadata['namespace']}"
        self.path = f"{self.namespace}/pods/{self.name}"
        self.network, self.address = f"pod{number}", f"192.0.2.{number + 2}"
        self.launcher = ROOT / "exec" / self.name
        self.deleted = threading.Event()
        self.restarts = 0

    def run(self) -> None:
        api(self.path + "/binding", "POST", {"metadata": {"name": self.name}, "target": {"name": "local"}})
        for command in (
            f"netns add {self.network}",
            f"link add {self.network} type veth peer name eth0 netns {self.network}",
            f"link set {self.network} master pods up",
            f"-n {self.network} address add {self.address}/24 dev eth0",
            f"-n {self.network} link set eth0 up",
            f"-n {self.network} link set lo up",
        ):
            subprocess.run(["ip", *command.split()], check=True)
        code = self.run_containers()
        subprocess.run(["ip", "netns", "delete", self.network], check=True)
        self.report("Failed" if code else "Succeeded")
        self.deleted.wait()
        self.update("", "DELETE", {"gracePeriodSeconds": 0, "preconditions": {"uid": self.metadata["uid"]}})

    def run_containers(self) -> int:
        for container in self.spec.get("initContainers", []):
            self.container = container
            while self.run_container("Pending") != 0:
                if self.deleted.wait(1):
                    return 1
                self.restarts += 1
        (self.container,) = self.spec["containers"]
        code = self.run_container("Running")
        while self.spec["restartPolicy"] == "Always" and not self.deleted.wait(1):
            self.restarts += 1
            code = self.run_container("Running")
        return code

    def update(self, suffix: str, method: str, body: Object) -> None:
        try:
            api(self.path + suffix, method, body)
        except urllib.error.HTTPError as error:
            if error.code not in (404, 409):  # A controller may have deleted or replaced a finished pod.
                raise

    def report(self, phase: str, ready: bool = False) -> None:
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        status = {
            "phase": phase,
            "podIP": self.address,
            "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": now}],
            "containerStatuses": [{"name": self.container["name"], "ready": ready, "restartCount": self.restarts}],
        }
        self.update("/status", "PATCH", {"status": status})

    def secret(self, name: str) -> dict[str, str]:
        data = api(f"{self.namespace}/secrets/{name}")["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def config_map(self, reference: Object) -> dict[str, str]:
        try:
            return dict(api(f"{self.namespace}/configmaps/{reference['name']}").get("data", {}))
        except urllib.error.HTTPError as error:
            if error.code == HTTPStatus.NOT_FOUND and reference.get("optional"):
                return {}
            raise

    def projected_files(self, source: Object) -> dict[str, str]:
        if "configMap" in source:
            return self.config_map(source["configMap"])
        path = f"{self.namespace}/serviceaccounts/{self.spec['serviceAccountName']}/token"
        return {source["serviceAccountToken"]["path"]: api(path, "POST", {"spec": {}})["status"]["token"]}

    def environment(self) -> dict[str, str]:
        variables = {"KUBERNETES_SERVICE_HOST": "192.0.2.1", "KUBERNETES_SERVICE_PORT": "6443"}
        for source in self.container.get("envFrom", []):
            if "secretRef" in source:
                variables |= self.secret(source["secretRef"]["name"])
            else:
                data = self.config_map(source["configMapRef"])
                variables |= {source.get("prefix", "") + key: value for key, value in data.items()}
        for entry in self.container["env"]:
            if "valueFrom" in entry:
                field = entry["valueFrom"]["fieldRef"]["fieldPath"]
                variables[entry["name"]] = self.metadata[field.removeprefix("metadata.")]
            else:
                variables[entry["name"]] = expand(entry["value"], variables)
        return variables

    def projection(self, sources: list[Object]) -> dict[str, str]:
        files: dict[str, str] = {}
        for source in sources:
            if "configMap" in source:
                files |= api(f"{self.namespace}/configmaps/{source['configMap']['name']}")["data"]
            else:
                path = f"{self.namespace}/serviceaccounts/{self.spec['serviceAccountName']}/token"
                files[source["serviceAccountToken"]["path"]] = api(path, "POST", {"spec": {}})["status"]["token"]
        return files

    def volume(self, name: str) -> Path:
        volume = next(volume for volume in self.spec["volumes"] if volume["name"] == name)
        group = self.spec["securityContext"]["fsGroup"]
        if source := volume.get("secret") or volume.get("projected"):
            directory = ROOT / "volumes" / f"{self.network}-{name}"
            directory.mkdir(exist_ok=True)
            files = self.secret(source["secretName"]) if "secret" in volume else self.projection(source["sources"])
            for key, value in files.items():
                replace_file(directory / key, value, source["defaultMode"], group)
        else:
            claim = api(f"{self.namespace}/persistentvolumeclaims/{volume['persistentVolumeClaim']['claimName']}")
            directory = ROOT / "volumes" / claim["metadata"]["uid"]
            (directory / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
        os.chown(directory, 0, group)
        directory.chmod(0o2775)
        return directory

    def write_launcher(self, variables: dict[str, str]) -> None:
        user = self.spec["securityContext"]
        command = ["nsenter", f"--net=/run/netns/{self.network}", "bwrap", "--unshare-pid", "--as-pid-1"]
        command += ["--proc", "/proc", "--dev", "/dev", "--ro-bind", str(ROOT / "etc"), "/etc"]
        command += ["--chdir", self.container.get("workingDir", "/")]
        for path in ("/usr", "/bin", "/lib", "/lib64", "/opt"):
            command += ["--ro-bind-try", path, path]
        command += ["--ro-bind", str(ROOT / "images" / self.container["image"].split(":")[-1]), "/usr/local/bin"]
        for mount in self.container.get("volumeMounts", []):
            command += ["--dir", mount["mountPath"], "--ro-bind" if mount.get("readOnly") else "--bind"]
            command += [str(self.volume(mount["name"])), mount["mountPath"]]
        command += ["--remount-ro", "/", "setpriv", f"--reuid={user['runAsUser']}", f"--regid={user['runAsGroup']}"]
        command += [f"--groups={user['fsGroup']}", "--inh-caps=-all", "env", "-i", "PATH=/usr/local/bin:/usr/bin:/bin"]
        command += " ".join(re.findall(r"^ENV (.*)", DOCKERFILE.read_text(), re.MULTILINE)).split()
        command += [f"{name}={value}" for name, value in variables.items()]
        replace_file(self.launcher, f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n', 0o700)

    def run_container(self, phase: str) -> int:
        variables = self.environment()
        self.write_launcher(variables)
        command = [expand(word, variables) for word in self.container["command"] + self.container.get("args", [])]
        with (ROOT / "logs" / self.name).open("a") as log:
            process = subprocess.Popen(["sh", self.launcher, *command], stdout=log, stderr=log)
        self.report(phase)
        self.supervise(process)
        if process.poll() is None:
            self.stop(process)
        return process.wait()

    def supervise(self, process: subprocess.Popen[bytes]) -> None:
        """Returns when the process has exited or must be stopped."""
        kinds = [kind for kind in self.container if kind.endswith("Probe")]
        probes = {kind: Probe(self.container, kind, self.address, self.launcher) for kind in kinds}
        ready = False
        while process.poll() is None and not self.deleted.wait(0.1):
            if not probes:
                continue
            started = probes["startupProbe"].result
            if probes["livenessProbe" if started else "startupProbe"].poll() is False:
                return
            if started and bool(probes["readinessProbe"].poll()) != ready:
                ready = not ready
                self.report("Running", ready)

    def stop(self, process: subprocess.Popen[bytes]) -> None:
        if "lifecycle" in self.container:
            subprocess.run(["sh", self.launcher, *self.container["lifecycle"]["preStop"]["exec"]["command"]], check=True)
        for number in (signal.SIGTERM, signal.SIGKILL):
            with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                # bwrap does not forward signals to its child.
                children = subprocess.run(["pgrep", "-P", str(process.pid)], capture_output=True, check=False)
                for child in children.stdout.split():
                    os.kill(int(child), number)
                process.wait(self.spec["terminationGracePeriodSeconds"])
                return


def publish_names() -> None:
    lines = []
    for item in api("/apis/discovery.k8s.io/v1/endpointslices")["items"]:
        metadata = item["metadata"]
        service = f"{metadata['labels']['kubernetes.io/service-name']}.{metadata['namespace']}.svc.cluster.local"
        for endpoint in item["endpoints"] or []:
            if endpoint["conditions"]["ready"]:
                name = f"{endpoint['hostname']}.{service}" if "hostname" in endpoint else service
                lines.append(f"{endpoint['addresses'][0]} {name}\n")
    replace_file(ROOT / "etc/hosts", "".join(lines), 0o644)


def has_claims(manifest: Object) -> bool:
    claims = api(f"/api/v1/namespaces/{manifest['metadata']['namespace']}/persistentvolumeclaims")["items"]
    usable = {claim["metadata"]["name"] for claim in claims if "deletionTimestamp" not in claim["metadata"]}
    volumes = [volume for volume in manifest["spec"].get("volumes", []) if "persistentVolumeClaim" in volume]
    return all(volume["persistentVolumeClaim"]["claimName"] in usable for volume in volumes)


def main() -> None:
    for name in ("etc", "exec", "held", "logs", "volumes"):
        (ROOT / name).mkdir(exist_ok=True)
    (ROOT / "etc/nsswitch.conf").write_text("hosts: files\n")
    pods: dict[str, Pod] = {}
    while True:
        publish_names()
        manifests = {
            item["metadata"]["uid"]: item
            for item in api("/api/v1/pods")["items"]
            if "deletionTimestamp" not in item["metadata"]
        }
        for uid in pods.keys() - manifests.keys():
            pods[uid].deleted.set()
        for uid, manifest in manifests.items():
            if uid not in pods and not (ROOT / "held" / manifest["metadata"]["name"]).exists() and has_claims(manifest):
                pods[uid] = Pod(manifest, len(pods))
                pods[uid].start()
        time.sleep(0.5)


if __name__ == "__main__":
    main()
