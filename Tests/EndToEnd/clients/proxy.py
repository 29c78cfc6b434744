"""A reverse proxy below a path, for failures that must happen at an exact point of a request."""

import ssl
import threading
import time
from contextlib import closing, suppress
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Literal

from nodes import PORT, Cluster

# drop: forwards the request, and loses the response. throttle: responds with 429 and Retry-After.
# cut: ends a watch in the middle of a revision. mask: forwards the request, and responds with 503.
Fault = Literal["drop", "throttle", "cut", "mask"]


class Proxy(ThreadingHTTPServer):
    """Forwards to the first node, and applies one of `faults` to each request until none is left."""

    def __init__(self, cluster: Cluster, faults: list[Fault | None], blocked: str | None = None) -> None:
        super().__init__(("127.0.0.1", PORT + 5), _Handler)
        self.cluster = cluster
        self.url = f"{'https' if cluster.ca else 'http'}://127.0.0.1:{PORT + 5}/parley"
        if cluster.ca:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(cluster.ca.with_name("n0.crt"), cluster.ca.with_name("n0.key"))
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.faults = faults
        self.arrivals: list[float] = []
        self.cuts = 0
        # Requests with this text in their path get 503.
        self.blocked = blocked
        self.has_blocked = False
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    server: Proxy

    def do_GET(self) -> None:
        self.server.arrivals.append(time.monotonic())
        fault = self.server.faults.pop(0) if self.server.faults else None
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.server.blocked and self.server.blocked in self.path:
            self.server.has_blocked = True
            self.wfile.write(b"HTTP/1.0 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n")
            return
        if fault == "throttle":
            self.wfile.write(b"HTTP/1.0 429 Too Many Requests\r\nRetry-After: 1\r\nContent-Length: 0\r\n\r\n")
            return
        with closing(self.server.cluster.connect(0, timeout=60)) as node, suppress(OSError, HTTPException):
            node.request(self.command, self.path[len("/parley") :], body or None, dict(self.headers))
            response = node.getresponse()
            if fault == "drop":
                return
            if fault == "mask":
                self.wfile.write(b"HTTP/1.0 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n")
                return
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                if name.lower() not in ("transfer-encoding", "connection"):
                    self.send_header(name, value)
            self.end_headers()
            for line in response:
                self.wfile.write(line)
                if fault == "cut" and b'"more":true' in line:
                    self.server.cuts += 1
                    return

    do_PUT = do_POST = do_DELETE = do_GET
