"""Runs coroutines for blocking callers, on an event loop in a background thread."""

import asyncio
import os
import sys
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator
from concurrent.futures import CancelledError, Future, wait
from contextlib import AbstractAsyncContextManager, contextmanager, nullcontext, suppress
from typing import Any, TypeVar
from weakref import WeakSet, finalize

from ._errors import ClosedError
from ._holds import Hold

T = TypeVar("T")
_RELEASE_WAIT = 5.0


class _Block:
    """A `with` block that relies on a lease, lock or leadership."""

    def __init__(self, hold: Hold) -> None:
        self.hold = hold
        self.thread = threading.get_ident()
        self.left: Future[None] = Future()
        # Runs once the closing client waits for the block.
        self.release: Future[None] = Future()


class _Runner:
    """The thread's part. It does not refer to the `LoopThread`, which can therefore be garbage collected."""

    def __init__(self, cleanup: Callable[[], Awaitable[None]]) -> None:
        self.pid = os.getpid()
        self.loop = asyncio.new_event_loop()
        self.tasks: WeakSet[asyncio.Task[Any]] = WeakSet()
        self.generators: WeakSet[AsyncGenerator[Any, None]] = WeakSet()
        self.blocks: dict[AsyncGenerator[Any, None], _Block] = {}
        self.has_ended = False
        # Done when only blocks remain.
        self.drained: Future[None] = Future()
        self._cleanup = cleanup
        self._stop = asyncio.Event()

    def run(self) -> None:
        try:
            with asyncio.Runner(loop_factory=lambda: self.loop) as runner:
                runner.run(self._serve())
        finally:
            if not self.drained.done():
                self.drained.set_result(None)

    def stop(self) -> None:
        if os.getpid() == self.pid:
            self.loop.call_soon_threadsafe(self._stop.set)

    async def _serve(self) -> None:
        await self._stop.wait()
        await asyncio.gather(*self.tasks, return_exceptions=True)
        self.has_ended = True
        blocks = self.blocks.copy()
        releases = asyncio.gather(*map(self._release, blocks, blocks.values()), return_exceptions=True)
        others = set(self.generators) - blocks.keys()
        for block in blocks.values():
            block.release.set_running_or_notify_cancel()
            block.hold._end("the client was closed")
        await asyncio.gather(*(generator.aclose() for generator in others), return_exceptions=True)
        self.drained.set_result(None)
        await releases
        await self._cleanup()

    async def _release(self, generator: AsyncGenerator[Any, None], block: _Block) -> None:
        try:
            await asyncio.wrap_future(block.left)
            await generator.aclose()
        finally:
            block.release.set_result(None)


class LoopThread:
    def __init__(self, cleanup: Callable[[], Awaitable[None]]) -> None:
        self._runner = _Runner(cleanup)
        # Guards the next two fields. Reentrant, because a signal handler may call `close`.
        self._mutex = threading.RLock()
        self._is_closed = False
        self._calls: set[Future[Any]] = set()
        self._finishing: set[int] = set()
        self._thread = threading.Thread(target=self._runner.run, name="parley", daemon=True)
        self._thread.start()
        self._finalizer = finalize(self, self._runner.stop)
        self._finalizer.atexit = False

    @contextmanager
    def finishing(self) -> Generator[None, None, None]:
        """Lets this thread make calls while the client closes, as a task's handler must."""
        self._finishing.add(threading.get_ident())
        try:
            yield
        finally:
            self._finishing.discard(threading.get_ident())

    def run(self, call: Callable[[], Awaitable[T]]) -> T:
        if os.getpid() != self._runner.pid:
            raise RuntimeError("a client cannot be used after a fork; create one in each process")
        with self._mutex:
            self._require_open()
            is_finishing = threading.get_ident() in self._finishing
            future = asyncio.run_coroutine_threadsafe(self._tracked(call, is_finishing), self._runner.loop)
            if not is_finishing:
                self._calls.add(future)
        try:
            return future.result()
        except CancelledError:
            raise ClosedError("the client was closed during the call") from None
        finally:
            future.cancel()  # After KeyboardInterrupt, the call is still running.
            with self._mutex:
                self._calls.discard(future)

    def _require_open(self) -> None:
        if self._runner.has_ended or (self._is_closed and threading.get_ident() not in self._finishing):
            raise ClosedError("the client is closed")

    def iterate(self, generator: AsyncGenerator[T, None]) -> Generator[T, None, None]:
        """If the caller drops the iterator, asyncio closes `generator` on the loop."""

        async def step() -> T:
            self._runner.generators.add(generator)
            return await anext(generator)

        with suppress(StopAsyncIteration):
            while True:
                yield self.run(step)

    def flatten(self, batches: AsyncGenerator[list[T], None]) -> Generator[T, None, None]:
        """Switches threads once for each batch, because a switch costs far more than an element."""
        for batch in self.iterate(batches):
            for element in batch:
                self._require_open()
                yield element

    @contextmanager
    def enter(self, context: Callable[[], AbstractAsyncContextManager[T]]) -> Generator[T, None, None]:
        """Takes a factory, because a decorator enters a new context for each call."""

        async def entered() -> AsyncGenerator[T, None]:
            async with context() as value:
                yield value

        generator = entered()
        value = next(self.iterate(generator))
        try:
            with self._holding(generator, value) if isinstance(value, Hold) else nullcontext():
                yield value
        except BaseException:
            with suppress(ClosedError):
                self.run(generator.aclose)
            raise
        with suppress(ClosedError):  # Closing has already left the context.
            self.run(lambda: anext(generator, None))

    @contextmanager
    def _holding(self, generator: AsyncGenerator[Any, None], hold: Hold) -> Generator[None, None, None]:
        """Keeps `close` from releasing `hold` before the end of the block."""
        block = self._runner.blocks[generator] = _Block(hold)
        try:
            if self._runner.has_ended:
                raise ClosedError("the client is closed")
            yield
        finally:
            block.left.set_result(None)
            del self._runner.blocks[generator]
            if block.release.running() and not sys.is_finalizing():
                wait([block.release], _RELEASE_WAIT)

    def close(self) -> None:
        """Cancels all calls, and waits until they have cleaned up."""
        if os.getpid() != self._runner.pid:
            return
        with self._mutex:
            if not self._is_closed:
                self._is_closed = True
                for call in self._calls:
                    call.cancel()
                self._finalizer.detach()
                self._runner.stop()
        # The loop waits for the handlers.
        if (thread := threading.get_ident()) in self._finishing:
            return
        self._runner.drained.result()
        # A block may itself be waiting for this call to return.
        blocks = self._runner.blocks.copy().values()
        wait([block.release for block in blocks if block.thread != thread], _RELEASE_WAIT)
        if not self._runner.blocks:
            self._thread.join()

    async def _tracked(self, call: Callable[[], Awaitable[T]], is_finishing: bool) -> T:
        if not is_finishing and (task := asyncio.current_task()):
            self._runner.tasks.add(task)
        return await call()
