"""Keeps participants registered, and reads their inboxes."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from itertools import takewhile
from typing import TypeVar

from ._encoding import duration, segment
from ._errors import APIError, InboxGapError
from ._models import InboxMessage
from ._services import send_heartbeats
from ._transport import POLL_SECONDS, Request, Transport, polls

T = TypeVar("T")
_BATCH_SIZE = 1000
# A poll returns at once while the inbox has unacknowledged messages.
_REPEAT_DELAY = 0.2


def path(name: str) -> str:
    return f"/participants/{segment(name)}"


class Participants:
    """The participants that one client keeps registered."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._registrations: list[Request] = []

    @asynccontextmanager
    async def registered(self, name: str, ttl: float) -> AsyncGenerator[None, None]:
        """Leaves the lease to expire, because the process's successor may already share it."""
        request = Request("PUT", path(name), {"ttl": duration(ttl)}, is_renewal=True)
        await self._transport.send(replace(request, is_renewal=False, is_idempotent=True))
        renewals = asyncio.create_task(
            send_heartbeats(request.path, ttl, partial(self._transport.send, request))
        )
        self._registrations.append(request)
        try:
            yield
        finally:
            self._registrations.remove(request)
            renewals.cancel()

    async def call(self, name: str, send: Callable[[], Awaitable[T]]) -> T:
        """After a pause or an outage, a call can precede the renewal that registers `name` again."""
        try:
            return await send()
        except APIError as error:
            request = next((each for each in self._registrations if each.path == path(name)), None)
            if request is None or error.code != "participant_not_found":
                raise
        await self._transport.send(request)
        return await send()

    async def read(
        self, name: str, channel: str | None, limit: int, wait: float, include_gaps: bool
    ) -> list[InboxMessage]:
        for seconds in polls(wait):
            poll = _poll(name, channel, limit, seconds)
            if items := (await self.call(name, partial(self._transport.send, poll))).json["items"]:
                return _before_gap([InboxMessage._parse(name, item) for item in items], include_gaps)
        return []

    async def batches(
        self, name: str, channel: str | None, include_gaps: bool, max_outage: float | None
    ) -> AsyncGenerator[list[InboxMessage], None]:
        send = partial(self._transport.poll, _poll(name, channel, _BATCH_SIZE, POLL_SECONDS), max_outage)
        # Each poll starts at the oldest message, so it repeats those that are not acknowledged yet.
        yielded: set[str] = set()
        while True:
            items = (await self.call(name, send)).json["items"]
            yielded &= {item["id"] for item in items}
            unread = [InboxMessage._parse(name, item) for item in items if item["id"] not in yielded]
            if batch := _before_gap(unread, include_gaps):
                yielded.update(message.id for message in batch)
                yield batch
            elif items:
                await asyncio.sleep(_REPEAT_DELAY)


def _poll(name: str, channel: str | None, limit: int, wait: float) -> Request:
    return Request("GET", f"/inbox/{segment(name)}", {"channel": channel, "max": limit}, wait=wait)


def _before_gap(messages: list[InboxMessage], include_gaps: bool) -> list[InboxMessage]:
    if messages and messages[0].is_gap and not include_gaps:
        raise InboxGapError(messages[0])
    return list(takewhile(lambda message: include_gaps or not message.is_gap, messages))
