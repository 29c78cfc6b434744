"""Nodes that join together replace each other's snapshots. They download them as `parley backup` does."""

import http.client
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from fixture.client import LOOPBACK

CONTENTION_SECONDS = 2
KEPT_SNAPSHOTS = 2


class Competitor(BaseHTTPRequestHandler):
    """A proxy that, for a while, has the node replace a snapshot just before its download."""

    def forward(self):
        server = self.server
        if self.path.startswith("/snapshots/") and time.monotonic() < server.contention_end:
            for _ in range(KEPT_SNAPSHOTS + 1):
                server.node.put("/kv/key", b"1")
                server.node.post("/snapshots")
        connection = http.client.HTTPConnection(LOOPBACK, server.node_port)
        connection.request(self.command, self.path, self.rfile.read(int(self.headers.get("Content-Length", 0))), dict(self.headers))
        response = connection.getresponse()
        server.statuses.append(response.status)
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(response.read())
        connection.close()

    do_GET = forward
    do_POST = forward


@pytest.mark.cluster(voters=1, hosts=0, shards=0, tls=False, users=False, backups=False, sync_delay_ms=0)
def test_download_outlasts_competing_snapshots(cluster, checks, tmp_path):
    checks.keep_data()
    with ThreadingHTTPServer((LOOPBACK, 0), Competitor) as proxy:
        proxy.node = cluster.client()
        proxy.node_port = cluster.voters[0].ports["native"]
        proxy.contention_end = time.monotonic() + CONTENTION_SECONDS
        proxy.statuses = []
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            cluster.parley("backup", tmp_path / "file", f"--endpoints=http://{LOOPBACK}:{proxy.server_port}")
        finally:
            proxy.shutdown()
    assert http.HTTPStatus.NOT_FOUND in proxy.statuses
