"""Guards and operations for `transaction` and `step`."""

from dataclasses import dataclass
from typing import Any, Literal, Self

from ._encoding import JSONObject, milliseconds, to_base64, without_none
from ._models import Item, Message, TopicMessage

Comparison = Literal["eq", "ne", "lt", "le", "gt", "ge"]


@dataclass(frozen=True)
class Guard:
    """A condition, in the JSON format of `POST /txn`."""

    fields: JSONObject


@dataclass(frozen=True)
class Operation:
    """A read or a write, in the JSON format of `POST /txn`."""

    name: Literal["get", "put", "delete", "incr", "enqueue", "ack", "publish", "advance"]
    fields: JSONObject


@dataclass(frozen=True)
class Outcome:
    """Whether all guards held, and one result for each operation of the branch that ran."""

    succeeded: bool
    revision: int
    results: list[Item | int | str | None]

    @classmethod
    def _parse(cls, fields: JSONObject) -> Self:
        return cls(fields["succeeded"], fields["revision"], _results(fields["results"]))


@dataclass(frozen=True)
class StepOutcome:
    """The IDs of the messages that a step has sent, and one result for each of its operations."""

    sent: list[str]
    revision: int
    results: list[Item | int | str | None]

    @classmethod
    def _parse(cls, fields: JSONObject) -> Self:
        sent = [message["id"] for message in fields["sent"]]
        return cls(sent, fields["revision"], _results(fields.get("results", [])))


def _results(entries: list[JSONObject]) -> list[Item | int | str | None]:
    return [_result(name, result) for entry in entries for name, result in entry.items()]


def _result(name: str, result: Any) -> Item | int | str | None:
    match name:
        case "get":
            return None if result is None else Item._parse(result)
        case "put":
            return int(result["revision"])
        case "delete":
            return int(result["deleted"])
        case "incr":
            return int(result["value"])
        case "publish" | "advance":
            return int(result["offset"])
        case _:
            return str(result["id"])


def value_is(key: str, value: str | bytes, comparison: Comparison = "eq") -> Guard:
    """Compares the key's value."""
    return Guard({"key_b64": to_base64(key), "value_b64": {comparison: to_base64(value)}})


def revision_is(key: str, revision: int, comparison: Comparison = "eq") -> Guard:
    """Compares the revision of the key's last write."""
    return Guard({"key_b64": to_base64(key), "revision": {comparison: revision}})


def exists(key: str) -> Guard:
    """Holds if the key exists."""
    return Guard({"key_b64": to_base64(key), "exists": True})


def absent(key: str) -> Guard:
    """Holds if the key does not exist."""
    return Guard({"key_b64": to_base64(key), "absent": True})


def get(key: str) -> Operation:
    """Reads a key. The result is an `Item` or None."""
    return Operation("get", {"key_b64": to_base64(key)})


def put(key: str, value: str | bytes, *, ttl: float | None = None, lease: str | None = None) -> Operation:
    """Writes a key. The result is the revision."""
    options = without_none(ttl_ms=milliseconds(ttl), lease=lease)
    return Operation("put", {"key_b64": to_base64(key), "value_b64": to_base64(value)} | options)


def delete(key: str) -> Operation:
    """Deletes a key. The result is 1 if it existed, and otherwise 0."""
    return Operation("delete", {"key_b64": to_base64(key)})


def increment(key: str, by: int = 1) -> Operation:
    """Adds to a number. The result is the new number."""
    return Operation("incr", {"key_b64": to_base64(key), "by": by})


def send(queue: str, body: str | bytes) -> Operation:
    """Adds a message to a queue. The result is its ID."""
    return Operation("enqueue", {"queue": queue, "body_b64": to_base64(body)})


def ack(message: Message) -> Operation:
    """Acknowledges a message. The result is its ID."""
    return Operation("ack", {"queue": message.queue, "receipt": message.receipt})


def publish(topic: str, body: str | bytes) -> Operation:
    """Adds a message to a topic. The result is its offset."""
    return Operation("publish", {"topic": topic, "body_b64": to_base64(body)})


def advance(message: TopicMessage, *, first: TopicMessage | None = None) -> Operation:
    """Acknowledges a topic's message, or all from `first` to it. The result is its offset.

    The transaction fails with `cursor_moved` unless they are the next ones to be acknowledged.
    """
    cursor = {"topic": message.topic, "subscriber": message.subscriber}
    return Operation("advance", cursor | {"offset": message.offset, "after": (first or message)._after})
