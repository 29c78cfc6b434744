"""The synchronous client. Its methods take their signatures and behavior from `AsyncClient`."""

import asyncio
import functools
import inspect
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, suppress
from typing import Concatenate, Literal, ParamSpec, Self, TypeVar

from . import _sigterm, _topics
from ._async_client import AsyncClient
from ._errors import ClosedError
from ._holds import Claim
from ._loop import LoopThread
from ._models import InboxMessage, TopicMessage
from ._settings import FilePath, RoutingMode
from ._threads import HandlerThreads
from ._worker import DEFAULT_GRACE, HANDLER_GRACE

P = ParamSpec("P")
T = TypeVar("T")


def _call(
    method: Callable[Concatenate[AsyncClient, P], Awaitable[T]],
) -> Callable[Concatenate["Client", P], T]:
    @functools.wraps(method)
    def wrapper(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._loop.run(lambda: method(self._client, *args, **kwargs))

    return wrapper


def _iterator(
    method: Callable[Concatenate[AsyncClient, P], AsyncGenerator[T, None]],
) -> Callable[Concatenate["Client", P], Generator[T, None, None]]:
    @functools.wraps(method)
    def wrapper(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> Generator[T, None, None]:
        return self._loop.iterate(method(self._client, *args, **kwargs))

    return wrapper


def _context(
    method: Callable[Concatenate[AsyncClient, P], AbstractAsyncContextManager[T]],
) -> Callable[Concatenate["Client", P], AbstractContextManager[T]]:
    @functools.wraps(method)
    def wrapper(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> AbstractContextManager[T]:
        return self._loop.enter(lambda: method(self._client, *args, **kwargs))

    return wrapper


class Client:
    """A blocking, thread-safe client with the settings and methods of `AsyncClient`."""

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        namespace: str | None = None,
        timeout: float | None = None,
        token: str | None = None,
        token_file: FilePath | None = None,
        identity_file: FilePath | None = None,
        binding: str | None = None,
        ca: FilePath | None = None,
        cert: FilePath | None = None,
        key: FilePath | None = None,
        routing: RoutingMode | None = None,
    ) -> None:
        self._client = AsyncClient(
            endpoints,
            namespace=namespace,
            timeout=timeout,
            token=token,
            token_file=token_file,
            identity_file=identity_file,
            binding=binding,
            ca=ca,
            cert=cert,
            key=key,
            routing=routing,
        )
        self._client._cancels_on_loss = False  # A thread cannot be cancelled.
        self._loop = LoopThread(self._client.aclose)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Releases everything that the client holds. Calls in other threads raise `ClosedError`.

        A lease, lock or leadership whose block is still running counts as lost, and is released after it.
        """
        self._loop.close()

    get = _call(AsyncClient.get)
    put = _call(AsyncClient.put)
    delete = _call(AsyncClient.delete)
    delete_prefix = _call(AsyncClient.delete_prefix)
    increment = _call(AsyncClient.increment)
    items = _iterator(AsyncClient.items)
    transaction = _call(AsyncClient.transaction)
    watch = _iterator(AsyncClient.watch)
    mirror = _iterator(AsyncClient.mirror)
    lease = _context(AsyncClient.lease)
    lock = _context(AsyncClient.lock)
    campaign = _context(AsyncClient.campaign)
    proclaim = _call(AsyncClient.proclaim)
    leader = _call(AsyncClient.leader)
    register = _context(AsyncClient.register)
    discover = _call(AsyncClient.discover)
    follow = _iterator(AsyncClient.follow)
    send = _call(AsyncClient.send)
    receive = _call(AsyncClient.receive)
    ack = _call(AsyncClient.ack)
    nack = _call(AsyncClient.nack)
    extend = _call(AsyncClient.extend)
    publish = _call(AsyncClient.publish)
    request = _call(AsyncClient.request)
    reply = _call(AsyncClient.reply)
    unsubscribe = _call(AsyncClient.unsubscribe)
    participant = _context(AsyncClient.participant)
    participants = _call(AsyncClient.participants)
    remove_participant = _call(AsyncClient.remove_participant)
    send_message = _call(AsyncClient.send_message)
    send_messages = _call(AsyncClient.send_messages)
    broadcast = _call(AsyncClient.broadcast)
    read_inbox = _call(AsyncClient.read_inbox)
    state = _call(AsyncClient.state)
    set_state = _call(AsyncClient.set_state)
    step = _call(AsyncClient.step)
    global_snapshot = _call(AsyncClient.global_snapshot)
    add_task = _call(AsyncClient.add_task)
    task = _call(AsyncClient.task)
    cancel_task = _call(AsyncClient.cancel_task)
    cancel_tasks = _call(AsyncClient.cancel_tasks)
    set_schedule = _call(AsyncClient.set_schedule)
    schedule = _call(AsyncClient.schedule)
    schedules = _call(AsyncClient.schedules)
    pause_schedule = _call(AsyncClient.pause_schedule)
    resume_schedule = _call(AsyncClient.resume_schedule)
    trigger_schedule = _call(AsyncClient.trigger_schedule)
    delete_schedule = _call(AsyncClient.delete_schedule)
    create_namespace = _call(AsyncClient.create_namespace)
    delete_namespace = _call(AsyncClient.delete_namespace)
    namespaces = _call(AsyncClient.namespaces)

    def subscribe(
        self,
        topic: str,
        subscriber: str,
        *,
        start: Literal["oldest", "next"] = "oldest",
        include_gaps: bool = False,
        max_outage: float | None = None,
    ) -> Generator[TopicMessage, None, None]:
        transport = self._client._transport
        return self._loop.flatten(
            _topics.batches(transport, topic, subscriber, start, include_gaps, max_outage)
        )

    subscribe.__doc__ = AsyncClient.subscribe.__doc__

    def inbox(
        self,
        name: str,
        *,
        channel: str | None = None,
        include_gaps: bool = False,
        max_outage: float | None = None,
    ) -> Generator[InboxMessage, None, None]:
        return self._loop.flatten(self._client._participants.batches(name, channel, include_gaps, max_outage))

    inbox.__doc__ = AsyncClient.inbox.__doc__

    def work(
        self,
        kinds: str | Sequence[str],
        handler: Callable[[Claim], object],
        *,
        name: str | None = None,
        concurrency: int = 1,
        grace: float = DEFAULT_GRACE,
    ) -> None:
        """Runs `handler` in a thread for each task, until the client is closed and `grace` has passed.

        The handler returns bytes or a JSON value. An exception fails the attempt, and `FinalError` the task.
        A long handler should call its claim's `check` or `sleep`, which raise `LostError` when it must stop.
        After SIGTERM, the worker stops and raises `SystemExit`.
        """
        if inspect.iscoroutinefunction(handler):
            raise TypeError("an async handler needs AsyncClient.work")
        threads = HandlerThreads()

        def run_handler(claim: Claim) -> object:
            try:
                with self._loop.finishing():
                    return handler(claim)
            except (SystemExit, KeyboardInterrupt, GeneratorExit, StopIteration) as error:
                # These would end the event loop, or leave the future unresolved.
                raise RuntimeError(f"the handler raised {error!r}") from error

        async def in_thread(claim: Claim) -> object:
            call = threads.submit(lambda: run_handler(claim))
            try:
                return await asyncio.wrap_future(call)
            except asyncio.CancelledError:
                if claim.lost:
                    # The slot stays occupied until the handler returns, or the worker abandons it.
                    with suppress(Exception):
                        await asyncio.wrap_future(call)
                    raise
                claim._end("the worker is stopping")
                # Give the handler time to stop before another worker gets the task.
                with suppress(Exception):
                    await asyncio.wait_for(asyncio.wrap_future(call), HANDLER_GRACE)
                raise
            finally:
                claim._is_running = not call.done()

        try:
            worker = self._client._worker(kinds, in_thread, name)
            with _sigterm.handling():
                self._loop.run(lambda: worker.run(concurrency, grace))
        except ClosedError:
            self.close()  # Waits for the reports, which the end of the process would lose.
        finally:
            threads.close()
        _sigterm.unwind_thread()
