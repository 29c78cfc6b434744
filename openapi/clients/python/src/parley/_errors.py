"""The library's exceptions."""

from collections.abc import Mapping
from typing import Any

from ._models import InboxMessage


class ParleyError(Exception):
    """The base class of the library's errors."""


class APIError(ParleyError):
    """The cluster rejected the request. `GET /problems/{code}` explains the code."""

    def __init__(self, problem: dict[str, Any], headers: Mapping[str, str] | None = None) -> None:
        super().__init__(problem)
        self.problem = problem
        self.headers = headers or {}
        self.status: int = problem["status"]
        self.code: str = problem.get("code", "")

    def __str__(self) -> str:
        return f"{self.code or self.status}: {self.problem.get('detail', '')}"


class UnavailableError(ParleyError):
    """No node served the request before its deadline. A write was not applied."""


class OutcomeUnknownError(ParleyError):
    """The write may have been applied. `GET /requests/key:{idempotency_key}` reports its outcome."""

    def __init__(self, message: str, idempotency_key: str | None = None) -> None:
        super().__init__(message)
        self.idempotency_key = idempotency_key


class LostError(ParleyError):
    """A lease, lock, leadership or task claim is no longer held."""


class GapError(ParleyError):
    """A topic's retention removed the messages up to `offset` before the subscriber got them."""

    def __init__(self, topic: str, offset: int) -> None:
        super().__init__(topic, offset)
        self.topic = topic
        self.offset = offset

    def __str__(self) -> str:
        return f"the topic {self.topic!r} has removed unread messages up to the offset {self.offset}"


class InboxGapError(ParleyError):
    """An inbox has lost messages. Acknowledge `gap` to read the later ones."""

    def __init__(self, gap: InboxMessage) -> None:
        super().__init__(gap)
        self.gap = gap

    def __str__(self) -> str:
        return f"the inbox of {self.gap.to!r} has lost messages: {self.gap.reason}"


class ClosedError(ParleyError):
    """The client was closed."""


class FinalError(Exception):
    """A handler raises this to fail its task without further attempts."""
