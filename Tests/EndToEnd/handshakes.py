"""handshakes.py PORT TOKEN ROUNDS SECONDS: puts 300 values a second through a node on loopback, in turns without and beside
1,000 handshakes a second. Prints the two p99 of each round in milliseconds. CURVE names what those clients offer."""
import contextlib
import http.client
import multiprocessing
import os
import socket
import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor

port, token, rounds, seconds = int(sys.argv[1]), sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
THREADS = 8


def paced(rate, act):
    """Calls act(thread) so often within a second. Answers how long after its time each call ended."""
    start = time.monotonic()

    def run(thread):
        spans = []
        for number in range(thread, rate, THREADS):
            due = start + number / rate
            time.sleep(max(0, due - time.monotonic()))
            act(thread)
            spans.append(time.monotonic() - due)
        return spans

    with ThreadPoolExecutor(THREADS) as pool:
        return sum(pool.map(run, range(THREADS)), [])


def flood():
    """Each client says the same hello, and goes once the node has exchanged keys and signed. To finish would cost the
    clients more than all of it costs the node, on the cores that they share."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_ecdh_curve(os.environ.get("CURVE", "prime256v1"))
    said = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), said, server_hostname="127.0.0.1").do_handshake()
    hello, began, clients = said.read(), time.monotonic(), []
    for number in range(1000):
        time.sleep(max(0, began + number / 1000 - time.monotonic()))
        clients.append(socket.socket())
        clients[-1].connect(("127.0.0.1", port))
        clients[-1].send(hello)
        while len(clients) > (200 if number < 999 else 0):
            with clients.pop(0) as client:
                assert len(client.recv(4096)) > 500, "the node has not shown its certificate"
    return time.monotonic() - began


def put(thread):
    connections[thread].request("PUT", "/kv/app/key", b"x" * 256, {"Authorization": f"Bearer {token}"})
    answer = connections[thread].getresponse()
    body = answer.read()
    assert answer.status == 200, body


def p99(spans):
    return f"{1000 * sorted(spans)[len(spans) * 99 // 100]:.1f}"


with multiprocessing.get_context("fork").Pool(1) as flooder:
    trust = ssl.create_default_context(cafile=os.environ["PARLEY_CA"])
    connections = [http.client.HTTPSConnection("127.0.0.1", port, timeout=10, context=trust) for _ in range(THREADS)]
    paced(300, put)
    flooded = 0
    for _ in range(rounds):
        without, beside = [], []
        for _ in range(seconds):
            without += paced(300, put)
            flooding = flooder.apply_async(flood)
            beside += paced(300, put)
            flooded += flooding.get()
        print(p99(without), p99(beside))
    print(f"{1000 * rounds * seconds / flooded:.0f} handshakes a second were made", file=sys.stderr)
