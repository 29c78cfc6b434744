"""relay_proxy.py LISTEN:TARGET...: an HTTP proxy between nodes that passes no upgrades.

A relayed request that contains `fault-KIND-NAME` gets that fault, the first time unless KIND is `always`:
a status: the node executes the request, and the proxy responds with that status. always: the same, with 502.
twice: the node gets the request twice. late: 502 at once, and the node gets the request a second later.
mute: the response is never passed on. freeze: only its first chunk is. cut: it ends regularly after that.
"""

import re
import socket
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

HOP_BY_HOP = {"connection", "upgrade", "expect", "transfer-encoding"}
seen: set[bytes] = set()


def spawn(work: Callable[..., object], *arguments: object) -> None:
    threading.Thread(target=work, args=arguments, daemon=True).start()


class Proxy(ThreadingHTTPServer):
    request_queue_size = 1024
    target: int


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Proxy

    def handle(self) -> None:
        self.node = HTTPConnection("127.0.0.1", self.server.target)
        with suppress(OSError, HTTPException):
            super().handle()
        self.node.close()

    def forward(self, body: bytes) -> HTTPResponse:
        headers = {name: value for name, value in self.headers.items() if name.lower() not in HOP_BY_HOP}
        self.node.request(self.command, self.path, body or None, headers)
        return self.node.getresponse()

    def reject(self, status: str) -> None:
        head = f"HTTP/1.1 {status} Error\r\nContent-Length: 6\r\nConnection: close\r\n\r\n"
        self.wfile.write(head.encode() + b"<html>")
        self.close_connection = True

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        match = re.search(rb"fault-(\w+)-\w+", body) if self.path == "/peer/relay" else None
        fault = match[1].decode() if match and match[0] not in seen else ""
        if match and fault != "always":
            seen.add(match[0])
        if fault == "late":
            self.reject("502")
            time.sleep(1)
        if fault in ("late", "twice", "always") or fault.isdigit():
            self.forward(body).read()
        if fault == "always" or fault.isdigit():
            self.reject("502" if fault == "always" else fault)
        elif fault != "late":
            self.pass_on(self.forward(body), fault)

    def pass_on(self, response: HTTPResponse, fault: str) -> None:
        if fault == "mute":
            time.sleep(600)
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in HOP_BY_HOP or name.lower() == "transfer-encoding":
                self.send_header(name, value)
        self.end_headers()
        if not response.chunked:
            self.wfile.write(response.read())
            return
        while chunk := response.read1(1 << 16):
            self.wfile.write(b"%x\r\n%b\r\n" % (len(chunk), chunk))
            if fault == "freeze":
                time.sleep(600)
            if fault == "cut":
                # A response that ends together with its head is repeated at another replica instead.
                time.sleep(2)
                self.close_connection = True
                break
        self.wfile.write(b"0\r\n\r\n")

    do_GET = do_PUT = do_POST


def pass_datagrams(port: int, target: int) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.bind(("127.0.0.1", port))
        while True:
            udp.sendto(udp.recv(1 << 16), ("127.0.0.1", target))


for pair in sys.argv[1:]:
    port, target = map(int, pair.split(":"))
    proxy = Proxy(("127.0.0.1", port), Handler)
    proxy.target = target
    spawn(proxy.serve_forever)
    spawn(pass_datagrams, port, target)
threading.Event().wait()
