"""Clients on raw sockets for waiting.sh and waiting-cost.sh. Each command prints its result."""

import http.client
import json
import os
import socket
import ssl
import statistics
import sys
import time


def connect(port, ca=None):
    sock = socket.create_connection(("127.0.0.1", int(port)), timeout=20)
    if ca:
        return ssl.create_default_context(cafile=ca).wrap_socket(sock, server_hostname="127.0.0.1")
    return sock


def send(sock, request):
    sock.sendall(f"{request} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 0\r\n\r\n".encode())
    return sock


def descriptors(pid):
    return len(os.listdir(f"/proc/{pid}/fd"))


def abandon(port, pid, request, ca=None):
    """Lets 20 clients wait and close. Prints whether the node held their sockets and then closed them."""
    before = descriptors(pid)
    socks = [send(connect(port, ca), request) for _ in range(20)]
    time.sleep(0.2)
    for sock in socks:
        sock.settimeout(0)
        try:
            # A stream has sent its head; a long poll nothing. Unread bytes would turn the close into a reset.
            head = sock.recv(65536)
            if b"chunked" not in head or head.endswith(b"0\r\n\r\n"):
                return f"did not wait: {head[:300]}"
        except (BlockingIOError, ssl.SSLWantReadError):
            pass
        sock.close()
    deadline = time.monotonic() + 3
    while descriptors(pid) > before + 5:
        if time.monotonic() > deadline:
            return "still open"
        time.sleep(0.02)
    return "released"


def half_close(port, request):
    """Ends the sending side after a request. Prints the status and the length of the body."""
    sock = send(connect(port), request)
    sock.shutdown(socket.SHUT_WR)
    response = http.client.HTTPResponse(sock)
    response.begin()
    return f"{response.status} {len(response.read())}"


def cost(port, pid, count, request):
    """Prints the node's CPU time for a put beside idle requests, in percent of the time without them."""
    client = http.client.HTTPConnection("127.0.0.1", int(port), timeout=30)

    def put():
        client.request("PUT", "/kv/w/5000-other", "x")
        return json.load(client.getresponse())["revision"]

    def cpu():
        total = 0
        for thread in os.listdir(f"/proc/{pid}/task"):
            with open(f"/proc/{pid}/task/{thread}/schedstat") as file:
                total += int(file.read().split()[0])
        return total

    def measure():
        time.sleep(1)
        before = cpu()
        for _ in range(int(os.environ.get("PUTS", "2000"))):
            put()
        return cpu() - before

    ratios = []
    for _ in range(5):
        alone, revision, before = measure(), put(), descriptors(pid)
        socks = [send(connect(port), request.format(n=n, revision=revision)) for n in range(int(count))]
        # A response on the last connection to be opened shows that the node has accepted the others.
        half_close(port, "GET /livez")
        beside = measure()
        if descriptors(pid) < before + len(socks) - 5:
            sys.exit("the node did not keep the connections")
        for sock in socks:
            sock.settimeout(0)
            try:
                if b"chunked" not in (head := sock.recv(65536)):
                    sys.exit(f"a request did not wait: {head[:300]}")
            except BlockingIOError:
                pass
            sock.close()
        ratios.append(beside / alone)
    return round(100 * statistics.median(ratios))


if __name__ == "__main__":
    print({"abandon": abandon, "half-close": half_close, "cost": cost}[sys.argv[1]](*sys.argv[2:]))
