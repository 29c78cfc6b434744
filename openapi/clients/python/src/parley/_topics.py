"""Reads a subscriber's messages, and waits for replies."""

import asyncio
import time
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing, suppress
from dataclasses import replace
from typing import TypeVar

from ._encoding import bytes_field, segment
from ._errors import GapError, OutcomeUnknownError
from ._models import TopicMessage
from ._transport import POLL_SECONDS, Request, Response, Transport

T = TypeVar("T")
_BATCH_SIZE = 1000
_MAX_REPLY_WAIT = 600
# A node that is stopping or has too many waiters responds at once.
_REPEAT_DELAY = 0.1


def subscriber_path(topic: str, subscriber: str) -> str:
    return f"/topics/{segment(topic)}/subscribers/{segment(subscriber)}"


async def batches(
    transport: Transport,
    topic: str,
    subscriber: str,
    start: str,
    include_gaps: bool,
    max_outage: float | None,
) -> AsyncGenerator[list[TopicMessage], None]:
    path = subscriber_path(topic, subscriber)
    await transport.send(Request("PUT", path, {"start": start}))
    # Reading from the cursor each time would repeat the messages that are not acknowledged yet.
    position: int | None = None
    generation: int | None = None
    while True:
        query = {"after": position, "generation": generation, "limit": _BATCH_SIZE}
        poll = Request("GET", f"{path}/messages", query, wait=POLL_SECONDS)
        page = (await transport.poll(poll, max_outage)).json
        position, generation = int(page["after"]), int(page["generation"])
        batch: list[TopicMessage] = []
        for item in page["items"]:
            message = TopicMessage._parse(topic, subscriber, position, generation, item)
            if message.is_gap and not include_gaps:  # A gap is always the first item.
                raise GapError(topic, message.offset)
            batch.append(message)
            position = message.offset
        yield batch


async def messages(source: AsyncGenerator[list[T], None]) -> AsyncGenerator[T, None]:
    async with aclosing(source):
        async for batch in source:
            for message in batch:
                yield message


async def reply(
    transport: Transport, request: Request, wait: float, publish: Callable[[Request], Awaitable[Response]]
) -> bytes | None:
    """Publishes a request, and repeats it with its idempotency key, which only waits again."""
    if not 0 < wait <= _MAX_REPLY_WAIT:
        raise ValueError(f"wait must be above 0 and at most {_MAX_REPLY_WAIT} seconds, not {wait}")
    end = time.monotonic() + wait
    # The key also covers `wait`, so all polls have the same length.
    response = await publish(replace(request, wait=min(wait, POLL_SECONDS)))
    # The request is published, so an outage only means that there is no reply yet.
    with suppress(TimeoutError):
        async with asyncio.timeout(end - time.monotonic()):
            while not _has_reply(response):
                await asyncio.sleep(_REPEAT_DELAY)
                with suppress(OutcomeUnknownError):
                    response = await transport.poll(response.request, None)
    return bytes_field(response.json, "reply") if _has_reply(response) else None


def _has_reply(response: Response) -> bool:
    return "reply" in response.json or "reply_b64" in response.json
