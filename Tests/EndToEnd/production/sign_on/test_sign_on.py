"""The console's button and `parley login --sso`."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from subprocess import PIPE

import pytest
from fixture import programs
from fixture.cluster import ADMIN, PASSWORD, USER, Cluster
from fixture.issuer import Issuer
from fixture.waiting import TIMEOUT_SECONDS, wait_until
from vault import Vault, free_port

pytestmark = pytest.mark.cluster(shards=0, hosts=1)
REDIRECT_PORT = free_port()
Page = Callable[[str], None]


@contextmanager
def browser() -> Iterator[Page]:
    script = Path(__file__).parents[2] / "browser.py"
    with subprocess.Popen([sys.executable, script], stdin=PIPE, stdout=PIPE, text=True) as process:

        def send(line: str) -> str:
            print(line, file=process.stdin, flush=True)
            return process.stdout.readline().strip()

        def page(line: str) -> None:
            assert send(line) == "true", f"{line}: {send('do location.href + document.body.innerText')}"

        page("insecure")
        yield page


def console(cluster: Cluster) -> str:
    return f"{cluster.url(cluster.hosts[0])}/ui/"


@pytest.fixture
def vault(cluster: Cluster, tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Vault]:
    server = Vault(tmp_path)
    try:
        redirect_uris = [console(cluster), f"http://127.0.0.1:{REDIRECT_PORT}/callback"]
        client = server.configure(redirect_uris, getattr(request, "param", "confidential"))
        admin = cluster.client(user=ADMIN)
        admin.put("/auth/issuers/vault", {"url": server.url, "audience": "parley", "scopes": ["profile"]} | client)
        admin.put("/auth/bindings/staff", {"issuer": "vault", "user_claim": "name", "groups": {"developers": [USER]}})
        wait_until("the provider is offered", lambda: admin.get("/auth/sso").json()["items"])
        yield server
    finally:
        server.stop()


def leave_for_provider(page: Page) -> None:
    page('until text("#providers") == "Sign in with vault"')
    page('do click("#providers button")')
    page("until window.vault?.onclick")


def sign_in_at_provider(page: Page) -> None:
    page("until window.vault?.onclick")
    page(f'do (password.value = "{PASSWORD}") && click("#vault")')


@pytest.mark.usefixtures("vault")
def test_console(cluster: Cluster) -> None:
    # Chromium aborts its first handshake with an unknown authority, which the node logs.
    cluster.declare_fault()
    cluster.client().put("/kv/app/greeting", b"hello")
    with browser() as page:
        page(f"go {console(cluster)}#keys")
        leave_for_provider(page)
        page(f"go {console(cluster)}?code=foreign&state=foreign&session_state=1")
        page('until text("#signin .problem").includes("returned state")')
        leave_for_provider(page)
        sign_in_at_provider(page)
        page('until text(".who").startsWith("ann") && text("main").includes("app/")')
        page(f'do location.href == "{console(cluster)}#keys"')
    assert b"returned state" in cluster.client(cluster.hosts[0], ADMIN).get("/audit").body


@pytest.mark.usefixtures("vault")
@pytest.mark.parametrize("vault", ["public", "confidential"], indirect=True)
def test_command_line(cluster: Cluster, tmp_path: Path) -> None:
    command = [cluster.binary, "login", "--sso", f"--redirect-port={REDIRECT_PORT}", "--wait=40s"]
    environment = programs.environment() | {
        "BROWSER": "true",
        "XDG_CONFIG_HOME": tmp_path,
        "PARLEY_CA": cluster.certificates / "ca.crt",
        "PARLEY_ENDPOINTS": cluster.url(cluster.voters[0]),
    }
    with browser() as page, subprocess.Popen(command, env=environment, stdout=PIPE, stderr=PIPE, text=True) as login:
        page("go " + next(line.strip() for line in login.stderr if line.startswith("http")))
        sign_in_at_provider(page)
        token, errors = login.communicate(timeout=TIMEOUT_SECONDS)
    assert login.returncode == 0, errors
    identity = cluster.client(token=token.strip()).get("/auth/whoami").json()
    assert (identity["user"], identity["roles"]) == ("ann", [USER])


def test_console_passes_on_the_redirects_issuer(cluster: Cluster) -> None:
    cluster.declare_fault()
    admin = cluster.client(user=ADMIN)
    for item in admin.get("/auth/issuers").json()["items"]:
        admin.delete(f"/auth/issuers/{item['name']}")
    with Issuer() as issuer, browser() as page:
        issuer.client_secret = "a secret"
        issuer.discovery |= {"authorization_response_iss_parameter_supported": True, "userinfo_endpoint": f"{issuer.url}/userinfo"}
        issuer.person, issuer.user_info = {"sub": "1"}, issuer.person
        settings = {"url": issuer.url, "audience": "parley", "client_id": "console", "client_secret": issuer.client_secret}
        admin.put("/auth/issuers/mock", settings)
        admin.put("/auth/bindings/mock", {"issuer": "mock", "user_claim": "email", "groups": {"developers": [USER]}})
        wait_until("the provider is offered", lambda: admin.get("/auth/sso").json()["items"])
        page(f"go {console(cluster)}")
        outcomes = {
            "https://other.test": 'text("#signin .problem").includes("another one")',
            issuer.url: 'text(".who").startsWith("ann")',
        }
        for name, outcome in outcomes.items():
            issuer.redirect_fields = {"iss": name}
            page('until text("#providers") == "Sign in with mock"')
            page('do click("#providers button")')
            page(f"until {outcome}")


def test_local_administrator_while_the_provider_is_down(cluster: Cluster, vault: Vault) -> None:
    cluster.declare_fault()
    vault.stop()
    cluster.client(user=ADMIN).put(f"/auth/users/{ADMIN}", {"password": PASSWORD})
    with browser() as page:
        page(f"go {console(cluster)}#users")
        page('until text("#providers")')
        page(f'do (signin.user.value = "{ADMIN}") && (signin.password.value = "{PASSWORD}") && click("#signin .main")')
        page(f'until text(".who").startsWith("{ADMIN}") && text("main").includes("{USER}")')
