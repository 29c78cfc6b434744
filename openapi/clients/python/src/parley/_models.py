"""The results of reads, and outgoing messages."""

import json
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Literal, Self

from ._encoding import JSONObject, bytes_field, milliseconds, text_field, to_base64, without_none


class AddedID(str):
    """The ID of a task or message. If `duplicate` is true, it is an earlier one's, and nothing was added."""

    duplicate: bool = False

    @classmethod
    def _parse(cls, fields: JSONObject) -> Self:
        added = cls(fields["id"])
        added.duplicate = fields.get("duplicate", False)
        return added


@dataclass(frozen=True, slots=True)
class Item:
    """A key with its value. `revision` is that of its last write, and `version` counts its writes."""

    key: str
    value: bytes
    revision: int
    create_revision: int
    version: int
    lease: str | None

    @property
    def text(self) -> str:
        """The value, decoded as UTF-8."""
        return self.value.decode()

    def json(self) -> Any:
        """Parses the value as JSON."""
        return json.loads(self.value)

    @classmethod
    def _parse(cls, fields: JSONObject) -> Self:
        return cls(
            text_field(fields, "key"),
            bytes_field(fields, "value"),
            fields["revision"],
            fields["create_revision"],
            fields["version"],
            fields.get("lease"),
        )


@dataclass(frozen=True, slots=True)
class Change:
    """A write to a key. `item` is None if the key was deleted."""

    key: str
    revision: int
    item: Item | None

    @classmethod
    def _parse(cls, event: JSONObject, revision: int) -> Self:
        item = None if event.get("type") == "delete" else Item._parse(event | {"revision": revision})
        return cls(text_field(event, "key"), revision, item)


@dataclass(frozen=True, slots=True)
class Leader:
    """The current leader of an election."""

    candidate: str
    value: str
    token: int


@dataclass(frozen=True, slots=True)
class Instance:
    """An instance of a service. `weight` is its relative share of the traffic in its current status."""

    id: str
    address: str
    port: int
    tags: list[str]
    meta: dict[str, str]
    status: Literal["passing", "warning", "critical"]
    weight: int

    @classmethod
    def _parse(cls, fields: JSONObject) -> Self:
        return cls(
            fields["id"],
            fields["address"],
            fields["port"],
            fields["tags"],
            fields["meta"],
            fields["status"],
            fields["weights"]["warning" if fields["status"] == "warning" else "passing"],
        )


@dataclass(frozen=True, slots=True)
class Message:
    """A received message. It is delivered again unless it is acknowledged."""

    queue: str
    id: str
    body: bytes
    attempt: int
    receipt: str
    traceparent: str | None = None

    @classmethod
    def _parse(cls, queue: str, fields: JSONObject) -> Self:
        body = bytes_field(fields, "body")
        return cls(queue, fields["id"], body, fields["attempt"], fields["receipt"], fields.get("traceparent"))


@dataclass(frozen=True, slots=True)
class TopicMessage:
    """A message of a subscription. If `is_gap`, it replaces the removed messages up to `offset`."""

    topic: str
    subscriber: str
    offset: int
    body: bytes
    time: datetime | None
    is_request: bool
    is_gap: bool
    traceparent: str | None
    # The cursor's offset once all earlier messages are acknowledged.
    _after: int = field(repr=False, compare=False)
    _generation: int = field(repr=False, compare=False)

    @classmethod
    def _parse(cls, topic: str, subscriber: str, after: int, generation: int, fields: JSONObject) -> Self:
        return cls(
            topic,
            subscriber,
            fields["offset"],
            bytes_field(fields, "body"),
            datetime.fromisoformat(fields["time"]) if "time" in fields else None,
            fields.get("request", False),
            fields.get("gap", False),
            fields.get("traceparent"),
            after,
            generation,
        )


@dataclass(frozen=True, slots=True)
class OutgoingMessage:
    """A message for a participant's inbox. Without `ttl`, it stays there until it is acknowledged."""

    to: str
    body: str | bytes
    channel: str | None = None
    ttl: float | None = None

    @property
    def _fields(self) -> JSONObject:
        return without_none(
            to=self.to, body_b64=to_base64(self.body), channel=self.channel, ttl_ms=milliseconds(self.ttl)
        )


@dataclass(frozen=True, slots=True)
class InboxMessage:
    """A message in the inbox of `to`. If `is_gap`, it replaces lost messages, and has no sender or body."""

    to: str
    id: str
    sender: str | None
    channel: str | None
    body: bytes
    time: datetime | None
    traceparent: str | None
    is_gap: bool
    # For a gap: its cause, and the number of lost messages if that is known.
    reason: str | None
    missed: int | None

    @classmethod
    def _parse(cls, to: str, fields: JSONObject) -> Self:
        return cls(
            to,
            fields["id"],
            fields.get("from"),
            fields.get("channel"),
            bytes_field(fields, "body"),
            datetime.fromisoformat(fields["time"]) if "time" in fields else None,
            fields.get("traceparent"),
            fields.get("gap", False),
            fields.get("reason"),
            fields.get("missed"),
        )


@dataclass(frozen=True, slots=True)
class GlobalSnapshot:
    """The states by name, except missing ones, and the unacknowledged messages, at one point in time."""

    states: dict[str, Any]
    messages: list[InboxMessage]
    complete: bool

    @classmethod
    def _parse(cls, fields: JSONObject) -> Self:
        states = {name: each["state"] for name, each in fields["states"].items() if each["state"] is not None}
        items = (item for channel in fields["channels"].values() for item in channel)
        return cls(states, [InboxMessage._parse(item["to"], item) for item in items], fields["complete"])


@dataclass(frozen=True, slots=True)
class Task:
    """The state of a task. `reason` describes its last failure."""

    id: str
    kind: str
    state: Literal["waiting", "ready", "claimed", "completed", "failed", "cancelled"]
    attempts: int
    payload: Any
    result: bytes
    reason: str

    @property
    def finished(self) -> bool:
        return self.state in ("completed", "failed", "cancelled")

    def json(self) -> Any:
        """Parses the result as JSON."""
        return json.loads(self.result)

    @classmethod
    def _parse(cls, fields: JSONObject) -> Self:
        return cls(
            fields["id"],
            fields["kind"],
            fields["state"],
            fields["attempts"],
            fields.get("payload"),
            bytes_field(fields, "result"),
            text_field(fields, "reason"),
        )


@dataclass(frozen=True, slots=True)
class Schedule:
    """A schedule. `time_zone` is None for UTC, and `last_task` is the ID of the latest task that it added."""

    name: str
    cron: str
    kind: str
    payload: Any
    time_zone: str | None
    skip_overlap: bool
    paused: bool
    next: datetime | None
    last_task: str | None

    @classmethod
    def _parse(cls, fields: JSONObject) -> Self:
        return cls(
            fields["schedule"],
            fields["cron"],
            fields["task"]["kind"],
            fields["task"].get("payload"),
            fields.get("time_zone"),
            fields["overlap"] == "skip",
            fields.get("paused", False),
            datetime.fromisoformat(fields["next"]) if fields.get("next") else None,
            fields.get("last", {}).get("task"),
        )
