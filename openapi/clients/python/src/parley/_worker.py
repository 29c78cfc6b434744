"""Claims tasks, runs their handler with heartbeats, and reports the results."""

import asyncio
import logging
import traceback
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from http import HTTPStatus

from . import _sigterm
from ._encoding import segment, to_json
from ._errors import APIError, FinalError, OutcomeUnknownError, ParleyError, UnavailableError
from ._holds import Claim, now, renewing
from ._isolation import CLAIM_PREFERENCE, Isolation
from ._retry import is_transient
from ._transport import POLL_SECONDS, Request, Transport

logger = logging.getLogger("parley")
DEFAULT_GRACE = 5.0
# The time that an interrupted handler gets to stop.
HANDLER_GRACE = 5.0
_MAX_ABANDONED = 100
_MAX_RESULT_BYTES = 128 << 10
_MAX_REASON_BYTES = 4096
_LISTING_INTERVAL = 5.0
_LISTING_TIMEOUT = 1.0

Handler = Callable[[Claim], Awaitable[object]]


class Worker:
    def __init__(self, transport: Transport, name: str, kinds: Sequence[str], handler: Handler) -> None:
        if not kinds or any(not kind or "," in kind for kind in kinds):
            raise ValueError("a worker needs one or more kinds, which must not be empty or contain a comma")
        self._transport = transport
        self._query = {"worker": name, "kinds": ",".join(kinds)}
        self._handler = handler
        self._path = f"/workers/{segment(name)}"
        self._is_stopping = False
        self._isolation = Isolation()
        self._running: set[asyncio.Task[None]] = set()
        self._abandoned: set[asyncio.Task[None]] = set()

    async def run(self, concurrency: int, grace: float) -> None:
        """Returns only after SIGTERM, when all workers of the process have stopped."""
        if concurrency < 1:
            raise ValueError(f"concurrency must be at least 1, not {concurrency}")
        if not grace >= 0:
            raise ValueError(f"grace must be 0 or more seconds, not {grace}")
        loop = asyncio.get_running_loop()
        terminated: asyncio.Future[None] = loop.create_future()
        with _sigterm.handling(), _sigterm.delaying(lambda: loop.call_soon_threadsafe(terminated.cancel)):
            await self._run_until(terminated, concurrency, grace)
        await _sigterm.wait_for_workers()

    async def _run_until(self, terminated: asyncio.Future[None], concurrency: int, grace: float) -> None:
        stopped = asyncio.Event()
        listing = asyncio.create_task(self._stay_listed(stopped))
        slots = [asyncio.create_task(self._run_slot()) for _ in range(concurrency)]
        try:
            failed, _ = await asyncio.wait([terminated, *slots], return_when=asyncio.FIRST_COMPLETED)
            # The slots fail for the same reason, such as a missing permission.
            if not terminated.done():
                failed.pop().result()
        finally:
            try:
                await self._stop(slots, grace)
            finally:
                stopped.set()
                await listing

    async def _stay_listed(self, stopped: asyncio.Event) -> None:
        """Keeps the worker in `/workers`. No claim depends on that, so failures are only logged."""
        while not stopped.is_set():
            if not await self._register("15s"):
                return
            with suppress(TimeoutError):
                await asyncio.wait_for(stopped.wait(), _LISTING_INTERVAL)
        await self._register("1ms")

    async def _register(self, ttl: str) -> bool:
        """Returns false after a denial, since each repetition would be an audit record."""
        request = Request("PUT", self._path, {"passive": True, "ttl": ttl}, is_renewal=True)
        try:
            await self._transport.send(request, timeout=_LISTING_TIMEOUT)
        except ParleyError as error:
            logger.debug("cannot list the worker: %s", error)
            return not (isinstance(error, APIError) and error.status == HTTPStatus.FORBIDDEN)
        return True

    async def _stop(self, slots: list[asyncio.Task[None]], grace: float) -> None:
        """Lets the handlers finish, unless the worker is cancelled again."""
        self._is_stopping = True
        try:
            await asyncio.wait([*slots, *self._running], timeout=grace)
            for task in self._running:
                task.cancel()
            # A poll that is abandoned may just have claimed a task.
            await asyncio.wait([*slots, *self._running], timeout=POLL_SECONDS + self._transport.timeout)
        finally:
            for task in (*slots, *self._running, *self._abandoned):
                task.cancel()
            await asyncio.gather(*slots, *self._running, return_exceptions=True)

    async def _run_slot(self) -> None:
        while not self._is_stopping:
            async with self._isolation.turn():
                await self._run_next()

    async def _run_next(self) -> None:
        if self._is_stopping or not (claim := await self._claim()):
            return
        task = asyncio.create_task(self._attempt(claim))
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        await asyncio.wait([task], timeout=claim._deadline + HANDLER_GRACE - now())
        if task.done():
            task.result()
        else:
            self._abandon(task, claim)

    def _abandon(self, task: asyncio.Task[None], claim: Claim) -> None:
        """Frees the slot of a handler that hangs. Only the end of the process can free its resources."""
        logger.error("abandoned the handler of the task %s, which ignores its time limit", claim.id)
        self._running.discard(task)
        self._abandoned.add(task)
        task.add_done_callback(self._abandoned.discard)
        if len(self._abandoned) >= _MAX_ABANDONED:
            raise RuntimeError(f"{len(self._abandoned)} task handlers hang; restart the process")

    async def _attempt(self, claim: Claim) -> None:
        try:
            await self._process(claim)
        except ParleyError as error:
            logger.warning("gave up the task %s: %s", claim.id, error)

    async def _claim(self) -> Claim | None:
        sent_at = now()
        try:
            response = await self._transport.send(
                Request("POST", "/tasks/claim", self._query, wait=POLL_SECONDS, prefer=CLAIM_PREFERENCE)
            )
        except (APIError, UnavailableError, OutcomeUnknownError) as error:
            if isinstance(error, APIError) and error.code == "grant_ended":
                return None
            if isinstance(error, APIError) and not is_transient(error):
                raise
            logger.warning("cannot claim a task, retrying: %s", error)
            await asyncio.sleep(1)
            return None
        return Claim(response.json, sent_at) if response.json else None

    async def _process(self, claim: Claim) -> None:
        if self._is_stopping or not self._isolation.admit(needs_isolation=claim._needs_isolation):
            await self._transport.send(_report(claim, "release"))
            return
        try:
            async with renewing(
                self._transport, claim, f"/tasks/{claim.id}/heartbeat", claim.token, interrupt=True
            ):
                report = await self._run_handler(claim)
        except asyncio.CancelledError:
            if not claim._is_running:
                with suppress(ParleyError):  # The claim then expires.
                    await self._transport.send(_report(claim, "release"))
            raise
        finally:
            if claim._needs_isolation:
                self._isolation.finish_isolated_task()
        try:
            await self._transport.send(report, timeout=max(claim._remaining, self._transport.timeout))
        except asyncio.CancelledError:
            with suppress(ParleyError):  # Finished work should not be repeated because the worker stops.
                await self._transport.send(report)
            raise

    async def _run_handler(self, claim: Claim) -> Request:
        # In a task of its own, since a handler's failed `TaskGroup` marks that as cancelled in Python 3.11.
        result = await asyncio.create_task(self._call_handler(claim))
        if isinstance(result, bytes):
            return _report(claim, "complete", result)
        # Only a cancellation of the worker itself stops it, and the handler may have converted that.
        if _is_cancelling():
            raise asyncio.CancelledError from result
        claim.check()
        logger.error("the task %s failed", claim.id, exc_info=result)
        return _report(claim, "fail", _reason(result), final=isinstance(result, FinalError))

    async def _call_handler(self, claim: Claim) -> bytes | BaseException:
        try:
            return _encode_result(await self._handler(claim))
        except (KeyboardInterrupt, GeneratorExit):
            raise
        except BaseException as error:  # noqa: BLE001
            return error


def _encode_result(result: object) -> bytes:
    """A failure is final, because a retry would repeat work that has succeeded."""
    try:
        body = result if isinstance(result, bytes) else to_json(result)
    except Exception as error:
        raise FinalError(f"the result cannot be stored: {error}") from error
    if len(body) > _MAX_RESULT_BYTES:
        raise FinalError(f"the result has {len(body)} bytes; the limit is {_MAX_RESULT_BYTES}")
    return body


def _reason(error: BaseException) -> bytes:
    """Returns the error's type and message, followed by its traceback."""
    details = traceback.TracebackException.from_exception(error)  # Tolerates a `__str__` that raises.
    summary = _shorten(f"{type(error).__name__}: {details}", _MAX_REASON_BYTES // 2) + b"\n\n"
    # A long message must not displace the frames.
    trace = b"".join(_shorten(part, _MAX_REASON_BYTES // 8) for part in details.format())
    return summary + _shorten(trace.decode().rstrip(), _MAX_REASON_BYTES - len(summary))


def _shorten(text: str, limit: int) -> bytes:
    """Omits the middle of a long text. The result is valid UTF-8."""
    data, gap = text.encode(errors="replace"), b" [...] "
    if len(data) <= limit:
        return data
    half = (limit - len(gap)) // 2
    return (data[:half] + gap + data[-half:]).decode(errors="ignore").encode()


def _is_cancelling() -> bool:
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


def _report(claim: Claim, action: str, body: bytes | None = None, *, final: bool = False) -> Request:
    return Request("POST", f"/tasks/{claim.id}/{action}", {"token": claim.token, "final": final}, body)
