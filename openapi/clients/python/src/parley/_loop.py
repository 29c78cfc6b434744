"""Runs coroutines for blocking callers, on an event loop in a background thread."""

import asyncio
import os
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator
from concurrent.futures import CancelledError, Future
from contextlib import AbstractAsyncContextManager, contextmanager, suppress
from typing import Any, TypeVar
from weakref import WeakSet

from ._errors import ClosedError

T = TypeVar("T")


class LoopThread:
    def __init__(self, cleanup: Callable[[], Awaitable[None]]) -> None:
        self._cleanup = cleanup
        self._pid = os.getpid()
        self._loop = asyncio.new_event_loop()
        self._stop = asyncio.Event()
        # Guards the next two fields. Reentrant, because a signal handler may call `close`.
        self._mutex = threading.RLock()
        self._is_closed = False
        self._calls: set[Future[Any]] = set()
        # Only the loop's thread uses these.
        self._tasks: WeakSet[asyncio.Task[Any]] = WeakSet()
        self._generators: WeakSet[AsyncGenerator[Any, None]] = WeakSet()
        self._thread = threading.Thread(target=self._main, name="parley", daemon=True)
        self._thread.start()

    def run(self, call: Callable[[], Awaitable[T]]) -> T:
        if os.getpid() != self._pid:
            raise RuntimeError("a client cannot be used after a fork; create one in each process")
        with self._mutex:
            if self._is_closed:
                raise ClosedError("the client is closed")
            future = asyncio.run_coroutine_threadsafe(self._tracked(call), self._loop)
            self._calls.add(future)
        try:
            return future.result()
        except CancelledError:
            raise ClosedError("the client was closed during the call") from None
        finally:
            future.cancel()  # After KeyboardInterrupt, the call is still running.
            with self._mutex:
                self._calls.discard(future)

    def iterate(self, generator: AsyncGenerator[T, None]) -> Generator[T, None, None]:
        """If the caller drops the iterator, asyncio closes `generator` on the loop."""

        async def step() -> T:
            self._generators.add(generator)
            return await anext(generator)

        with suppress(StopAsyncIteration):
            while True:
                yield self.run(step)

    @contextmanager
    def enter(self, context: AbstractAsyncContextManager[T]) -> Generator[T, None, None]:
        async def entered() -> AsyncGenerator[T, None]:
            async with context as value:
                yield value

        generator = entered()
        value = next(self.iterate(generator))
        try:
            yield value
        except BaseException:
            with suppress(ClosedError):
                self.run(generator.aclose)
            raise
        with suppress(ClosedError):  # Closing has already left the context.
            self.run(lambda: anext(generator, None))

    def close(self) -> None:
        """Cancels all calls, and waits until they have cleaned up."""
        if os.getpid() != self._pid:
            return
        with self._mutex:
            if not self._is_closed:
                self._is_closed = True
                for call in self._calls:
                    call.cancel()
                self._loop.call_soon_threadsafe(self._stop.set)
        self._thread.join()

    async def _tracked(self, call: Callable[[], Awaitable[T]]) -> T:
        if task := asyncio.current_task():
            self._tasks.add(task)
        return await call()

    def _main(self) -> None:
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._serve())

    async def _serve(self) -> None:
        await self._stop.wait()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await asyncio.gather(*(generator.aclose() for generator in self._generators), return_exceptions=True)
        await self._cleanup()
