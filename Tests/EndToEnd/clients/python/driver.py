"""The driver of the Python library: `driver.py async` or `driver.py sync`."""

import asyncio
import json
import math
import sys
import threading
import time
from base64 import b64decode, b64encode
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager
from typing import Any

import parley
from parley import txn

Fields = dict[str, Any]
ERRORS = {
    parley.UnavailableError: "unavailable",
    parley.OutcomeUnknownError: "outcome_unknown",
    parley.LostError: "lost",
    parley.GapError: "gap",
    parley.InboxGapError: "gap",
}
RESULT_NAMES = {
    "put": "revision",
    "increment": "number",
    "add_task": "task",
    "list": "keys",
    "publish": "offset",
    "request": "reply",
    "send_messages": "ids",
}
UNTIL_STOPPED = ("work", "watch", "mirror", "follow", "subscribe", "participate", "lease", "lock", "elect")
output = threading.Lock()
locks: dict[int, parley.Lock] = {}
running: dict[int, asyncio.Task[None]] = {}


def emit(request: Fields, **fields: object) -> None:
    with output:
        line = json.dumps({"id": request["id"]} | fields, default=lambda value: b64encode(value).decode())
        print(line, flush=True)


def report(request: Fields, value: object) -> None:
    match value:
        case parley.Change(key, revision, item):
            kind = "put" if item else "delete"
            emit(
                request, event={"type": kind, "key": key, "revision": revision, "value": item and item.value}
            )
        case parley.TopicMessage():
            emit(request, event={"offset": value.offset, "body": value.body})
        case parley.InboxMessage():
            emit(request, event={"message": value.id, "body": value.body})
        case dict():
            emit(request, event={"items": {key: item.value for key, item in value.items()}})
        case list():
            emit(request, event=result_fields("discover", value))
        case None:
            emit(request, event={})
        case parley.Lease():
            emit(request, event={"lease": value.id})
        case parley.Lock():
            locks[request["id"]] = value
            emit(request, event={"token": value.token})


def begin(client: parley.Client | parley.AsyncClient, request: Fields) -> Any:
    """Makes the library call, which has the same arguments for both clients."""
    match request:
        case {"op": "put", "key": key, "value": value}:
            fence = locks[request["under"]] if "under" in request else None
            return client.put(
                key,
                b64decode(value),
                if_revision=request.get("if_revision"),
                lease=request.get("lease"),
                fence=fence,
            )
        case {"op": "get" | "delete" | "increment" as op, "key": key}:
            return getattr(client, op)(key)
        case {"op": "list", "prefix": prefix}:
            return client.items(prefix)
        case {"op": "swap", "key": key, "old": old, "new": new}:
            return client.transaction(
                when=[txn.value_is(key, b64decode(old))], then=[txn.put(key, b64decode(new))]
            )
        case {"op": "send", "queue": queue, "body": body}:
            return client.send(queue, b64decode(body))
        case {"op": "receive", "queue": queue, "wait_ms": wait}:
            return client.receive(queue, wait=wait / 1000)
        case {"op": "publish", "topic": topic, "body": body}:
            return client.publish(topic, b64decode(body))
        case {"op": "request", "topic": topic, "body": body, "wait_ms": wait}:
            return client.request(topic, b64decode(body), wait=wait / 1000)
        case {"op": "send_messages", "to": to, "texts": texts}:
            return client.send_messages([parley.OutgoingMessage(to, text) for text in texts])
        case {"op": "add_task", "kind": kind, "payload": payload}:
            return client.add_task(kind, payload)
        case {"op": "watch", "prefix": prefix, "from": start}:
            return client.watch(prefix, from_revision=start)
        case {"op": "mirror", "prefix": prefix}:
            return client.mirror(prefix)
        case {"op": "lease", "ttl_ms": ttl}:
            return client.lease(ttl / 1000)
        case {"op": "lock", "name": name, "ttl_ms": ttl}:
            return client.lock(name, ttl=ttl / 1000)
        case {"op": "elect", "name": name, "candidate": candidate, "ttl_ms": ttl}:
            return client.campaign(name, candidate, ttl=ttl / 1000)
        case {"op": "register", "service": service, "address": address, "port": port, "ttl_ms": ttl}:
            return client.register(
                service, address, port, tags=request["tags"], meta=request["meta"], ttl=ttl / 1000
            )
        case {"op": "discover" | "follow" as op, "service": service, "tags": tags}:
            return getattr(client, op)(service, tags=tags)
    raise ValueError(f"unknown request: {request}")


def forward(
    client: parley.Client | parley.AsyncClient, request: Fields, message: parley.InboxMessage, count: int
) -> Any:
    return client.step(
        message.to,
        take=[message],
        state=count,
        send=[parley.OutgoingMessage(request["forward"], message.body)],
        then=[txn.increment(f"steps/{message.to}")],
    )


def result_fields(op: str, value: object) -> Fields:
    match value:
        case parley.Item():
            return {"value": value.value, "revision": value.revision}
        case parley.Message():
            return {"body": value.body}
        case list() if op == "discover":
            names = ("id", "address", "port", "tags", "meta")
            return {"instances": [{name: getattr(each, name) for name in names} for each in value]}
        case txn.Outcome():
            return {"succeeded": value.succeeded}
    return {RESULT_NAMES[op]: value} if op in RESULT_NAMES else {}


@contextmanager
def working(request: Fields, claim: parley.Claim) -> Iterator[float]:
    emit(request, event={"started": claim.id})
    try:
        yield claim.payload["sleep_ms"] / 1000
    except (asyncio.CancelledError, parley.LostError):
        emit(request, event={"cancelled": claim.id})
        raise
    if claim.payload["fail"]:
        raise ValueError("the payload asks for a failure")


@asynccontextmanager
async def stopping_async(request: Fields) -> AsyncIterator[None]:
    try:
        yield
    finally:
        if "stop_ms" in request:
            await asyncio.sleep(request["stop_ms"] / 1000)
            emit(request, event={"stopped": True})


@contextmanager
def stopping(request: Fields) -> Iterator[None]:
    try:
        yield
    finally:
        if "stop_ms" in request:
            time.sleep(request["stop_ms"] / 1000)
            emit(request, event={"stopped": True})


async def run_async(client: parley.AsyncClient, request: Fields) -> object:
    async def handle(claim: parley.Claim) -> object:
        async with stopping_async(request):
            with working(request, claim) as seconds:
                await asyncio.sleep(seconds)
        return bytes(200_000) if claim.payload.get("large") else 1

    match request["op"]:
        case "work":
            await client.work(request["kind"], handle, name=request["worker"], concurrency=request.get("slots", 1))
        case "watch" | "mirror" | "follow":
            async for value in begin(client, request):
                report(request, value)
        case "subscribe":
            async for message in client.subscribe(request["topic"], request["subscriber"]):
                if message.is_request:
                    await client.reply(message, message.body)
                if request["ack"]:
                    await client.ack(message)
                report(request, message)
        case "participate":
            async with client.participant(request["name"], ttl=request["ttl_ms"] / 1000):
                count = await client.state(request["name"]) or 0
                report(request, None)
                async for item in client.inbox(request["name"]):
                    if "forward" in request:
                        await forward(client, request, item, count := count + 1)
                    elif request["ack"]:
                        await client.ack(item)
                    report(request, item)
        case "lease" | "lock" | "elect" | "register":
            async with begin(client, request) as hold, stopping_async(request):
                report(request, hold)
                await asyncio.Event().wait()
        case "list":
            return [item.key async for item in begin(client, request)]
        case _:
            if isinstance(result := await begin(client, request), parley.Message):
                await client.ack(result)
            return result
    return None


def run_sync(client: parley.Client, request: Fields) -> object:
    def handle(claim: parley.Claim) -> object:
        with stopping(request), working(request, claim) as seconds:
            claim.sleep(seconds)
        return bytes(200_000) if claim.payload.get("large") else 1

    match request["op"]:
        case "work":
            client.work(request["kind"], handle, name=request["worker"], concurrency=request.get("slots", 1))
        case "watch" | "mirror" | "follow":
            for value in begin(client, request):
                report(request, value)
        case "subscribe":
            for message in client.subscribe(request["topic"], request["subscriber"]):
                if message.is_request:
                    client.reply(message, message.body)
                if request["ack"]:
                    client.ack(message)
                report(request, message)
        case "participate":
            with client.participant(request["name"], ttl=request["ttl_ms"] / 1000):
                count = client.state(request["name"]) or 0
                report(request, None)
                for item in client.inbox(request["name"]):
                    if "forward" in request:
                        forward(client, request, item, count := count + 1)
                    elif request["ack"]:
                        client.ack(item)
                    report(request, item)
        case "lease" | "lock" | "elect":
            with begin(client, request) as hold, stopping(request):
                report(request, hold)
                hold.sleep(math.inf)
        case "list":
            return [item.key for item in begin(client, request)]
        case _:
            if isinstance(result := begin(client, request), parley.Message):
                client.ack(result)
            return result
    return None


async def run(client: parley.Client | parley.AsyncClient, request: Fields) -> object:
    if request["op"] == "stop":
        return running[request["target"]].cancel()
    if isinstance(client, parley.AsyncClient):
        return await run_async(client, request)
    if request["op"] == "register":
        with begin(client, request) as nothing:
            report(request, nothing)
            await asyncio.Event().wait()
    if request["op"] in UNTIL_STOPPED:
        with parley.Client() as own:  # A blocking call is stopped by closing its client.
            return await asyncio.to_thread(run_sync, own, request)
    return await asyncio.to_thread(run_sync, client, request)


async def serve(client: parley.Client | parley.AsyncClient, request: Fields) -> None:
    try:
        emit(request, result=result_fields(request["op"], await run(client, request)))
    except asyncio.CancelledError:
        emit(request, result={})
    except parley.ParleyError as error:
        code = error.code if isinstance(error, parley.APIError) else ERRORS[type(error)]
        emit(request, error=code, message=str(error))


async def main() -> None:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(64))
    client = parley.Client() if sys.argv[1] == "sync" else parley.AsyncClient()
    async with asyncio.TaskGroup() as group:
        while line := await asyncio.to_thread(sys.stdin.readline):
            request = json.loads(line)
            running[request["id"]] = group.create_task(serve(client, request))
        for task in running.values():
            task.cancel()


if __name__ == "__main__":
    asyncio.run(main())
