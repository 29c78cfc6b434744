"""Vault as an OIDC provider. conda-forge builds it without its web pages, so a proxy adds the login form."""

import os
import socket
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from fixture.client import LOOPBACK, Client, StatusError
from fixture.cluster import PASSWORD
from fixture.waiting import TIMEOUT_SECONDS, wait_until

PROVIDER = "/v1/identity/oidc/provider/company"
# A database driver within Vault would otherwise look for a cloud's metadata service and a session bus.
ENVIRONMENT = {
    "CHECKPOINT_DISABLE": "1",
    "SNOWFLAKE_DISABLE_PLATFORM_DETECTION": "true",
    "AWS_EC2_METADATA_DISABLED": "true",
    "DBUS_SESSION_BUS_ADDRESS": "/dev/null",
}
FORM = b"""<!doctype html><input id="password"><button id="vault">Sign in</button><script>
vault.onclick = async () => {
    const body = JSON.stringify({ password: password.value });
    const { auth } = await (await fetch("/v1/auth/userpass/login/ann", { method: "POST", body })).json();
    const url = location.href.replace("/ui/vault", "/v1");
    const result = await (await fetch(url, { headers: { "X-Vault-Token": auth.client_token } })).json();
    location = `${new URLSearchParams(location.search).get("redirect_uri")}?${new URLSearchParams(result)}`;
};
</script>"""


def free_port() -> int:
    with socket.create_server((LOOPBACK, 0)) as listener:
        return listener.getsockname()[1]


class Proxy(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        status, body = self.forward() if self.path.startswith("/v1/") else (200, FORM)
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        self.do_GET()

    def forward(self) -> tuple[int, bytes]:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        client = Client(self.server.vault_port, None, None)
        try:
            return 200, client.stream(self.command, self.path, body, dict(self.headers)).read()
        except StatusError as error:
            return error.status, b"{}"
        finally:
            client.close()


class Vault:
    def __init__(self, home: Path) -> None:
        port = free_port()
        options = ["-dev", "-dev-no-store-token", "-dev-root-token-id=root", f"-dev-listen-address={LOOPBACK}:{port}"]
        with (home / "vault.log").open("w") as log:
            self._process = subprocess.Popen(
                [os.environ["VAULT_BIN"], "server", *options], env=ENVIRONMENT | {"HOME": home}, stdout=log, stderr=log
            )
        self._client = Client(port, None, "root")
        self._proxy = ThreadingHTTPServer((LOOPBACK, 0), Proxy)
        self._proxy.vault_port = port
        threading.Thread(target=self._proxy.serve_forever, daemon=True).start()
        self._origin = f"http://{LOOPBACK}:{self._proxy.server_port}"
        self._log = home / "vault.log"
        self.url = self._origin + PROVIDER

    def configure(self, redirect_uris: list[str], client_type: str) -> dict[str, Any]:
        """Creates ann in the group developers, and a client. Returns its id and secret, as an issuer's settings."""
        wait_until("Vault has started", lambda: "Root Token" in self._log.read_text())
        self._post("sys/auth/userpass", type="userpass")
        self._post("auth/userpass/users/ann", password=PASSWORD)
        entity = self._post("auth/userpass/login/ann", password=PASSWORD)["auth"]["entity_id"]
        self._post(f"identity/entity/id/{entity}", name="ann")
        self._post("identity/group", name="developers", member_entity_ids=[entity])
        template = '{"name": {{identity.entity.name}}, "groups": {{identity.entity.groups.names}}}'
        self._post("identity/oidc/scope/profile", template=template)
        client = "identity/oidc/client/parley"
        self._post(client, client_type=client_type, redirect_uris=redirect_uris, assignments=["allow_all"])
        self._client.post(PROVIDER, {"issuer": self._origin, "allowed_client_ids": ["*"], "scopes_supported": ["profile"]})
        data = self._client.get(f"/v1/{client}").json()["data"]
        return {"client_id": data["client_id"], "client_secret": data.get("client_secret", False)}

    def stop(self) -> None:
        self._client.close()
        self._proxy.shutdown()
        self._proxy.server_close()
        self._process.kill()
        self._process.wait(TIMEOUT_SECONDS)

    def _post(self, path: str, **fields: Any) -> Any:
        response = self._client.post(f"/v1/{path}", fields)
        return response.body and response.json()
