"""HTTP, HTTPS, gRPC and gRPC with TLS on four consecutive ports. Used by services-probes.sh.

usage: probe_targets.py PORT CERTIFICATE KEY    /STATUS?URL redirects; other requests are printed
"""

import ssl
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import grpc

SERVING = b"\x08\x01"
NOT_SERVING = b"\x08\x02"
HEALTH = {b"": SERVING, b"\x0a\x02up": SERVING, b"\x0a\x04down": NOT_SERVING}


class Handler(BaseHTTPRequestHandler):
    def respond(self) -> None:
        length = self.headers["Content-Length"]
        body = self.rfile.read(int(length or 0)).decode()
        print(f"{self.command} {self.headers['Host']}{self.path} {length} {body}", flush=True)
        status, _, location = self.path[1:].partition("?")
        self.send_response(int(status) if status.isdigit() else 200)
        self.send_header("Location", location or self.path)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_GET = do_POST = do_PUT = respond


def check(request: bytes, context: grpc.ServicerContext) -> bytes:
    if request not in HEALTH:
        context.abort(grpc.StatusCode.NOT_FOUND, "unknown service")
    return HEALTH[request]


def main() -> None:
    port, certificate, key = int(sys.argv[1]), Path(sys.argv[2]), Path(sys.argv[3])
    plain, secure = (ThreadingHTTPServer(("", port + offset), Handler) for offset in (0, 1))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    secure.socket = context.wrap_socket(secure.socket, server_side=True, do_handshake_on_connect=False)
    methods = {"Check": grpc.unary_unary_rpc_method_handler(check)}
    health = grpc.method_handlers_generic_handler("grpc.health.v1.Health", methods)
    server = grpc.server(ThreadPoolExecutor(), [health])
    server.add_insecure_port(f"0.0.0.0:{port + 2}")
    credentials = grpc.ssl_server_credentials([(key.read_bytes(), certificate.read_bytes())])
    server.add_secure_port(f"0.0.0.0:{port + 3}", credentials)
    server.start()
    threading.Thread(target=secure.serve_forever, daemon=True).start()
    plain.serve_forever()


if __name__ == "__main__":
    main()
