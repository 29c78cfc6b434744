"""relay.py PORT TARGET FILE [DELAY]: forwards TCP and UDP from one loopback port to another.

It appends the datagrams to FILE, or drops them if that is -. It holds back the first bytes of each TCP connection for DELAY seconds.
"""

import contextlib
import socket
import sys
import threading
import time

HERE, THERE = (("127.0.0.1", int(port)) for port in sys.argv[1:3])
DELAY = float(sys.argv[4]) if len(sys.argv) > 4 else 0


def spawn(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def copy(source, sink):
    time.sleep(DELAY)
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


def forward_datagrams():
    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.bind(HERE)
    with open(sys.argv[3], "ab", buffering=0) as record:
        while True:
            data = udp.recv(65536)
            record.write(data)
            udp.sendto(data, THERE)


if sys.argv[3] != "-":
    spawn(forward_datagrams)
listener = socket.create_server(HERE)
while True:
    client, _ = listener.accept()
    try:
        server = socket.create_connection(THERE)
    except OSError:
        client.close()
        continue
    spawn(copy, client, server)
    spawn(copy, server, client)
