"""The three examples on top of a driver: `examples.py DRIVER leader|config|worker [NAME]`."""

import itertools
import json
import shlex
import signal
import subprocess
import sys
import time
from base64 import b64decode, b64encode

# The driver stays in this process group, so that the harness pauses and kills both.
driver = subprocess.Popen(shlex.split(sys.argv[1]), stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
messages = map(json.loads, driver.stdout)
ids = itertools.count(1)


def start(op, **fields):
    request = next(ids)
    driver.stdin.write(json.dumps({"id": request, "op": op} | fields).encode() + b"\n")
    return request


def events(request):
    for message in messages:
        if message["id"] == request and "event" not in message:
            sys.exit(message.get("error"))
        if message["id"] == request:
            yield message["event"]


def lead(name):
    term = start("elect", name="scheduler", candidate=name, ttl_ms=5000)
    value = write = None
    for message in messages:
        if message["id"] == term and "event" not in message:
            assert message["error"] == "lost", message
            print("lost", flush=True)
            return
        if message["id"] == term:
            print("leading", message["event"]["token"], flush=True)
            value = b64encode(f"{name} {message['event']['token']}".encode()).decode()
        if message["id"] in (term, write):
            time.sleep(0.3)
            write = start("put", key="scheduler/heartbeat", value=value, under=term)
    sys.exit("the driver has exited")


match sys.argv[2:]:
    case ["leader", name]:
        while True:
            lead(name)
    case ["config"]:
        for event in events(start("mirror", prefix="config/")):
            items = sorted(event["items"].items())
            print("config", *(f"{key}={b64decode(value).decode()}" for key, value in items), flush=True)
    case ["worker", name]:
        worker = start("work", kind="square", worker=name)
        signal.signal(signal.SIGTERM, lambda *_: start("stop", target=worker))
        for event in events(worker):
            if "started" in event:
                print("working", event["started"], flush=True)
