"""Keeps an instance of a service registered, and follows a service's instances."""

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from functools import partial

from ._encoding import JSONObject, segment
from ._errors import APIError, ClosedError, ParleyError
from ._models import Instance
from ._transport import POLL_SECONDS, Request, Transport

logger = logging.getLogger("parley")
# Limits how long an instance stays away after it was removed.
_MAX_HEARTBEAT_INTERVAL = 5.0
# Limits how long a failure goes unreported.
_MAX_HEARTBEAT_TIMEOUT = 15.0


def tag_list(tags: str | Sequence[str]) -> list[str]:
    return [tags] if isinstance(tags, str) else list(tags)


def lookup(service: str, tags: str | Sequence[str], include_critical: bool) -> Request:
    query = {
        "tag": ",".join(tag_list(tags)) or None,
        "status": None if include_critical else "passing,warning",
    }
    return Request("GET", f"/services/{segment(service)}", query)


def instances(fields: JSONObject) -> list[Instance]:
    return [Instance._parse(each) for each in fields["instances"]]


async def follow(
    transport: Transport, request: Request, max_outage: float | None
) -> AsyncGenerator[list[Instance], None]:
    fields = (await transport.send(request)).json
    while True:
        yield instances(fields)
        last = instances(fields)  # The caller may change its own list.
        while instances(fields) == last:
            poll = replace(request, query={**request.query, "after": fields["index"]}, wait=POLL_SECONDS)
            fields = (await transport.poll(poll, max_outage)).json


@asynccontextmanager
async def registered(transport: Transport, path: str, body: bytes, ttl: float) -> AsyncGenerator[None, None]:
    await transport.send(Request("PUT", path, body=body))
    heartbeats = asyncio.create_task(send_heartbeats(path, ttl, partial(_heartbeat, transport, path, body)))

    async def deregister() -> None:
        with suppress(ParleyError):  # The instance then expires.
            await transport.send(Request("DELETE", path))

    try:
        yield
    finally:
        heartbeats.cancel()
        await transport.shield(deregister())


async def send_heartbeats(path: str, ttl: float, heartbeat: Callable[[float], Awaitable[object]]) -> None:
    """Calls `heartbeat` with a timeout, several times in each TTL, and logs its failures."""
    interval = min(ttl / 3, _MAX_HEARTBEAT_INTERVAL)
    timeout = min(max(ttl - interval, 1), _MAX_HEARTBEAT_TIMEOUT)
    sent_at = time.monotonic()
    while True:
        await asyncio.sleep(sent_at + interval - time.monotonic())
        sent_at = time.monotonic()
        try:
            await heartbeat(timeout)
        except ClosedError:
            return
        except ParleyError as error:
            logger.warning("the heartbeat of %s failed: %s", path, error)


async def _heartbeat(transport: Transport, path: str, body: bytes, timeout: float) -> None:
    try:
        await transport.send(Request("POST", f"{path}/pass", is_renewal=True), timeout)
    except APIError as error:
        if error.status != 404:
            raise
        logger.warning("%s was removed; registering it again", path)
        await transport.send(Request("PUT", path, body=body), timeout)
