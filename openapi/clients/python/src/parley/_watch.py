"""Follows changes across connections and nodes."""

import asyncio
import logging
import math
from collections.abc import AsyncGenerator
from contextlib import aclosing
from dataclasses import dataclass

import httpx

from ._encoding import JSONObject
from ._errors import APIError
from ._models import Change, Item
from ._retry import Attempts
from ._transport import Query, Request, Transport, parse_object

logger = logging.getLogger("parley")
_BOOKMARK_INTERVAL = "1s"
_MAX_SILENCE = 3.0
_MAX_LINE_BYTES = 64 << 20


@dataclass(frozen=True)
class Batch:
    """A complete revision or a complete snapshot."""

    changes: list[Change]
    is_snapshot: bool


class ChangeStream:
    """Delivers each revision once. With `snapshots`, it starts with one, and takes another after a gap."""

    def __init__(
        self, transport: Transport, keys: Query, *, start: int | None = None, snapshots: bool = False
    ) -> None:
        self._transport = transport
        self._keys = keys
        self._snapshots = snapshots
        # The last position, or the first revision that was not delivered.
        self._position: int | str | None = start
        self._incomplete: list[Change] = []

    async def batches(self, max_outage: float | None) -> AsyncGenerator[Batch, None]:
        transport = self._transport
        attempts: Attempts | None = Attempts(transport.timeout, len(transport.endpoints))
        while True:
            endpoint = transport.endpoint
            try:
                async with aclosing(self._lines(endpoint)) as lines:
                    async for line in lines:
                        batch = self._handle(line)
                        if attempts and not self._incomplete:
                            logger.info("watching at %s", endpoint)
                            attempts = None
                        if batch:
                            yield batch
                raise httpx.ReadError("the node ended the stream")
            except (APIError, httpx.RequestError) as failure:
                has_gap = isinstance(failure, APIError) and failure.code == "compacted"
                if has_gap and self._snapshots and self._position is not None:
                    self._position = None
                    continue
                if attempts is None:
                    # Tokens expire routinely, and the next attempt fails if there is no new one.
                    has_expired = isinstance(failure, APIError) and failure.code == "unauthenticated"
                    logger.log(
                        logging.INFO if has_expired else logging.WARNING,
                        "the watch at %s was interrupted: %s",
                        endpoint,
                        str(failure) or "no response",
                    )
                    attempts = Attempts(
                        math.inf if max_outage is None else max_outage, len(transport.endpoints)
                    )
                    await asyncio.sleep(0.05)  # Limits the rate if every stream breaks after its first line.
                await transport.prepare_retry(failure, endpoint, attempts)

    async def _lines(self, endpoint: str) -> AsyncGenerator[JSONObject, None]:
        self._incomplete = []
        snapshot = self._snapshots and self._position is None
        query = {**self._keys, "from": self._position, "snapshot": snapshot, "bookmarks": _BOOKMARK_INTERVAL}
        async with self._transport.open(Request("GET", "/watch", query), endpoint, _MAX_SILENCE) as response:
            if self._position is None and not snapshot and "Parley-Revision" in response.headers:
                self._position = int(response.headers["Parley-Revision"]) + 1
            # httpx's own line iterator also splits at U+2028, which a value may contain.
            buffer = bytearray()
            async for chunk in response.aiter_bytes():
                buffer += chunk
                if b"\n" in chunk:
                    *lines, buffer = buffer.split(b"\n")
                    for line in filter(None, lines):
                        yield parse_object(line)
                if len(buffer) > _MAX_LINE_BYTES:
                    raise httpx.DecodingError(f"a line is longer than {_MAX_LINE_BYTES} bytes")

    def _handle(self, line: JSONObject) -> Batch | None:
        if "error" in line:
            raise APIError(line["error"])
        if "bye" in line:
            raise httpx.ReadError("the node is stopping")
        self._incomplete += (Change._parse(item, item["revision"]) for item in line.get("items", ()))
        self._incomplete += (Change._parse(event, line["revision"]) for event in line.get("events", ()))
        ends_revision = "events" in line and "more" not in line
        ends_batch = ends_revision or "snapshot_end" in line
        if self._incomplete and not ends_batch:
            return None
        if "position" in line:
            self._position = line["position"]
        elif ends_revision or "bookmark" in line:
            # A node of release 0.5.0 sends no positions.
            self._position = line["revision" if ends_revision else "bookmark"] + 1
        if not ends_batch:
            return None
        changes, self._incomplete = self._incomplete, []
        return Batch(changes, is_snapshot=not ends_revision)


async def changes(stream: ChangeStream, max_outage: float | None) -> AsyncGenerator[Change, None]:
    async with aclosing(stream.batches(max_outage)) as batches:
        async for batch in batches:
            for change in batch.changes:
                yield change


async def states(stream: ChangeStream, max_outage: float | None) -> AsyncGenerator[dict[str, Item], None]:
    items: dict[str, Item] = {}
    async with aclosing(stream.batches(max_outage)) as batches:
        async for batch in batches:
            if batch.is_snapshot:
                items.clear()
            for change in batch.changes:
                if change.item is None:
                    items.pop(change.key, None)
                else:
                    items[change.key] = change.item
            yield items.copy()
