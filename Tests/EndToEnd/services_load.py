"""Measures the nodes' CPU time under health checks and long polls. Used by services-scale.sh.

usage: services_load.py PORT INSTANCES CHECK native|consul PID...
Prints the percentage of one core, and the number of failed instances that the long polls of that API saw.
"""

import asyncio
import json
import os
import sys
import time
from pathlib import Path
from typing import Any

PORT, INSTANCES, CHECK, API, PIDS = int(sys.argv[1]), int(sys.argv[2]), json.loads(sys.argv[3]), sys.argv[4], sys.argv[5:]
CONSUL_PORT = PORT + 30
SERVICES = INSTANCES // 10
PERIOD = 10
Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def connect(number: int, port: int = PORT) -> Connection:
    return await asyncio.open_connection("127.0.0.1", port + number % len(PIDS))


async def call(connection: Connection, request: str, body: str = "") -> tuple[bytes, Any]:
    reader, writer = connection
    writer.write(f"{request} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    head = (await reader.readuntil(b"\r\n\r\n")).lower()
    response = json.loads(await reader.readexactly(int(head.partition(b"content-length:")[2].split()[0])))
    if not head.startswith(b"http/1.1 2"):
        raise RuntimeError(f"{request}: {response}")
    return head, response


async def run_instances(service: int, start: float, rounds: int) -> None:
    """Registers a service's ten instances in the first round, and sends their heartbeats in the others."""
    await asyncio.sleep(service / SERVICES)
    connection = await connect(service)
    for second in range(rounds * PERIOD):
        await asyncio.sleep(start + second + service / SERVICES - time.monotonic())
        path = f"/services/s{service}/i{second % PERIOD}"
        if second < PERIOD:
            await call(connection, f"PUT {path}", json.dumps({"address": "127.0.0.1", "port": 80, "check": CHECK}))
        elif "ttl_ms" in CHECK:
            await call(connection, f"POST {path}/pass")


async def follow(service: int, end: float, failed: set[str]) -> None:
    await asyncio.sleep(PERIOD * (1 + service / SERVICES))
    connection, index = await connect(service), 0
    while (left := end - time.monotonic()) > 0:
        _, state = await call(connection, f"GET /services/s{service}?after={index}&wait={int(left) + 1}s")
        index = state["index"]
        failed.update(f"{service}/{item['id']}" for item in state["instances"] if item["status"] != "passing")


async def follow_consul(service: int, end: float, failed: set[str]) -> None:
    await asyncio.sleep(PERIOD * (1 + service / SERVICES))
    connection, index = await connect(service, CONSUL_PORT), 0
    while (left := end - time.monotonic()) > 0:
        head, entries = await call(connection, f"GET /v1/health/service/s{service}?index={index}&wait={int(left) + 1}s")
        index = int(head.partition(b"x-consul-index:")[2].split()[0])
        checks = [check for entry in entries for check in entry["Checks"]]
        failed.update(f"{service}/{check['ServiceID']}" for check in checks if check["Status"] != "passing")
    if len(entries) != PERIOD:
        raise RuntimeError(f"s{service} has {len(entries)} instances")


def cpu_seconds() -> float:
    fields = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in PIDS]
    return sum(int(field[11]) + int(field[12]) for field in fields) / os.sysconf("SC_CLK_TCK")


async def measure() -> int:
    await asyncio.sleep(2 * PERIOD)
    cpu, start = cpu_seconds(), time.monotonic()
    await asyncio.sleep(2 * PERIOD)
    return round(100 * (cpu_seconds() - cpu) / (time.monotonic() - start))


async def main() -> None:
    start = time.monotonic()
    failed: set[str] = set()
    clients = [run_instances(service, start, 4) for service in range(SERVICES)]
    follower = follow_consul if API == "consul" else follow
    clients += [follower(service, start + 4 * PERIOD, failed) for service in range(SERVICES)]
    results = await asyncio.wait_for(asyncio.gather(measure(), *clients), 12 * PERIOD)
    print(results[0], len(failed))


if __name__ == "__main__":
    asyncio.run(main())
