"""Resources that expire unless they are renewed, and their renewal."""

import asyncio
import math
import sys
import threading
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from typing import Any

from ._encoding import JSONObject, segment
from ._errors import APIError, LostError, ParleyError, UnavailableError
from ._retry import is_transient
from ._transport import Request, Transport

# The time for a holder to stop before its successor can start.
_GRACE = 5.0
_MAX_TTL = 86400.0
# Renewals also detect a broken lock or a cancelled task, so a long TTL must not make them rare.
_MAX_RENEWAL_INTERVAL = 5.0


def now() -> float:
    """A monotonic time that, on Linux, also advances while the machine is suspended."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    return time.monotonic()


def validity_within(lifetime: float) -> float:
    """The time until a loss. The rest gives the holder time to stop, and allows for clock drift."""
    return lifetime - min(_GRACE + 0.25 + lifetime / 1000, lifetime * 0.15)


def outlasting(ttl: float) -> tuple[float, float]:
    """Returns a lifetime that adds the time to stop to `ttl`, and the time until a loss."""
    reserve = min(ttl / 3, _GRACE) + 0.5 + ttl / 1000
    lifetime = min(ttl + reserve, max(ttl, _MAX_TTL))
    return lifetime, lifetime - reserve


class Hold:
    """A resource that is renewed in the background. Any thread may use it."""

    def __init__(self, description: str, validity: float, sent_at: float) -> None:
        self._description = description
        self._validity = validity
        self._interval = min(validity * 0.3, _MAX_RENEWAL_INTERVAL)
        # When the last successful grant or renewal was sent. The cluster's timer started later.
        self._sent_at = sent_at
        self._deadline = math.inf
        # Whether it must be renewed before its first use.
        self._is_provisional = False
        self._ended = threading.Event()
        self._reason = ""

    @property
    def lost(self) -> bool:
        """Whether the resource is no longer held. Reads the clock, so it is correct right after a pause."""
        if self._deadline <= now():
            self._end("it reached its time limit")
        if self._remaining <= 0:
            self._end("it could not be renewed in time")
        return self._ended.is_set()

    def check(self) -> None:
        """Raises `LostError` if the resource is no longer held."""
        if self.lost:
            raise LostError(f"{self._description} is no longer held: {self._reason}")

    def sleep(self, seconds: float) -> None:
        """Blocks the thread, and raises `LostError` as soon as the resource is lost. Not for coroutines."""
        end = now() + seconds
        # Nothing sets the event if the loop is blocked, or in a forked process.
        while not self.lost and now() < end:
            self._ended.wait(min(end - now(), self._remaining))
        self.check()

    @property
    def _remaining(self) -> float:
        return min(self._sent_at + self._validity, self._deadline) - now()

    @property
    def _until_renewal(self) -> float:
        return min(self._sent_at + self._interval, self._deadline) - now()

    def _end(self, reason: str) -> None:
        self._reason = self._reason or reason
        self._ended.set()


class Lease(Hold):
    """A lease. Pass its `id` to `put` to attach a key."""

    def __init__(self, lease_id: str, validity: float, sent_at: float) -> None:
        super().__init__(f"the lease {lease_id}", validity, sent_at)
        self.id = lease_id


class Lock(Hold):
    """A lock, or the leadership of an election. Pass it as a write's `fence` to send its fencing `token`."""

    def __init__(self, kind: str, name: str, token: int, lease: Lease) -> None:
        super().__init__(f"the {kind} {name!r}", lease._validity, lease._sent_at)
        self.name = name
        self.token = token
        self._fence = f"{'' if kind == 'lock' else 'elections/'}{segment(name)}:{token}"


class Claim(Hold):
    """A task that this worker has claimed. `attempt` starts at 1."""

    def __init__(self, fields: JSONObject, sent_at: float) -> None:
        super().__init__(f"the task {fields['id']}", validity_within(fields["timeout_ms"] / 1000), sent_at)
        self.id: str = fields["id"]
        self.kind: str = fields["kind"]
        self.payload: Any = fields.get("payload")
        self.attempt: int = fields["attempt"]
        self.token: int = fields["token"]
        self.traceparent: str | None = fields.get("traceparent")
        self._needs_isolation: bool = fields.get("isolate", False)
        self._is_provisional = self._needs_isolation
        if "time_limit_ms" in fields:
            self._deadline = now() + validity_within(fields["time_limit_ms"] / 1000)
        # Whether a thread that could not be stopped still runs the handler.
        self._is_running = False


@asynccontextmanager
async def renewing(
    transport: Transport, hold: Hold, path: str, token: int | None = None, *, interrupt: bool
) -> AsyncGenerator[None, None]:
    """Renews during the block, and raises `LostError` after a loss. `interrupt` also cancels the block."""
    request = Request("POST", path, {"token": token}, is_renewal=True)
    await _confirm(transport, hold, request)
    # Expiring a timeout cancels the block, and is distinguishable from other cancellations.
    scope = asyncio.timeout(None)
    renewal = asyncio.create_task(
        _renew(transport, hold, request, lambda: scope.reschedule(0) if interrupt else None)
    )
    try:
        async with scope:
            yield
        hold.check()
    except TimeoutError:
        if scope.expired():
            hold.check()
        raise
    finally:
        hold._end("it was released")
        renewal.cancel()


async def _confirm(transport: Transport, hold: Hold, request: Request) -> None:
    """Renews a grant that arrived after a wait or a failover, since its remaining time is unknown."""
    for _ in range(2):  # The first renewal may be delayed by a failover too.
        if hold._until_renewal > 0 and not hold._is_provisional:
            break
        sent_at = now()
        try:
            await transport.send(request, timeout=min(hold._validity, transport.timeout))
        except APIError as error:
            if error.status not in (404, 409):
                raise
            hold._end(str(error))
            break
        hold._sent_at = sent_at
        hold._is_provisional = False
    hold.check()


async def _renew(transport: Transport, hold: Hold, request: Request, on_loss: Callable[[], None]) -> None:
    while not hold.lost:
        await asyncio.sleep(max(hold._until_renewal, min(0.05, hold._validity / 20)))
        sent_at = now()
        if hold.lost:
            break
        try:
            await transport.send(request, timeout=hold._remaining)
        except UnavailableError:
            continue
        except ParleyError as error:
            if not (isinstance(error, APIError) and is_transient(error)):
                hold._end(str(error))
        else:
            hold._sent_at = sent_at
    on_loss()
    # Keep a successor waiting for a block that is slow to stop, if the cluster can still be reached.
    while True:
        try:
            await transport.send(request, timeout=hold._validity)
        except UnavailableError:
            pass
        except ParleyError as error:
            if not (isinstance(error, APIError) and is_transient(error)):
                return
        await asyncio.sleep(hold._interval)
