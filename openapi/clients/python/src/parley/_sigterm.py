"""Delays the default effect of SIGTERM until the workers have stopped and the program has unwound."""

import asyncio
import atexit
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from weakref import WeakSet

_UNWIND_SECONDS = 10.0
_EXECUTOR_SECONDS = 3.0
_unwinding: WeakSet[asyncio.AbstractEventLoop] = WeakSet()
_stops: set[Callable[[], object]] = set()
_finishing = threading.Lock()
received = threading.Event()

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_stops.clear)


@contextmanager
def handling() -> Generator[None, None, None]:
    """Does nothing if the program has its own handler. Only the main thread can install one."""
    is_main = threading.current_thread() is threading.main_thread()
    if is_main and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL and not received.is_set():
        signal.signal(signal.SIGTERM, _handle)
    try:
        yield
    finally:
        if is_main and not _stops and signal.getsignal(signal.SIGTERM) is _handle:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)


@contextmanager
def delaying(stop: Callable[[], object]) -> Generator[None, None, None]:
    """Calls `stop` on SIGTERM. After the last such block, the program has a limited time to unwind."""
    _stops.add(stop)
    try:
        if received.is_set():
            stop()
        yield
    finally:
        _stops.discard(stop)
        if received.is_set() and not _stops:
            # Another thread, or code that catches `SystemExit`, must not keep the process alive.
            timer = threading.Timer(_UNWIND_SECONDS, _terminate)
            timer.daemon = True
            timer.start()


async def wait_for_workers() -> None:
    while _stops:  # They may run on other loops.
        await asyncio.sleep(0.05)


def unwind_thread() -> None:
    if received.is_set():
        raise SystemExit(128 + signal.SIGTERM)


async def unwind_loop() -> None:
    """Raises once per loop, since a second `SystemExit` would interrupt the cleanup after the first."""
    loop = asyncio.get_running_loop()
    if loop in _unwinding:
        await loop.create_future()
    _unwinding.add(loop)
    _abandon_executor(loop)
    unwind_thread()


def _abandon_executor(loop: asyncio.AbstractEventLoop) -> None:
    """A handler's `asyncio.to_thread` outlives its cancellation, and blocks `asyncio.run` and `atexit`."""
    loop.set_default_executor(ThreadPoolExecutor())
    exiting = threading.Event()

    def finish_if_blocked() -> None:
        exiting.wait()
        time.sleep(_EXECUTOR_SECONDS)
        main = threading.main_thread()
        while threads := [each for each in threading.enumerate() if not each.daemon and each is not main]:
            if all(each.name.startswith("asyncio_") for each in threads):
                _finish()
            time.sleep(0.05)

    # Unlike `atexit`, this hook runs before the interpreter waits for threads. It fails once that has begun.
    with suppress(RuntimeError):
        threading._register_atexit(exiting.set)  # type: ignore[attr-defined]
        threading.Thread(target=finish_if_blocked, daemon=True).start()


def _handle(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    received.set()
    if not (stops := list(_stops)):
        _terminate()
    atexit.register(_finish)
    for stop in stops:
        stop()


def _finish() -> None:
    """Ends the process by the signal, because systemd counts the exit code 143 as a failure."""
    _finishing.acquire()  # A second thread must not run the functions again.
    atexit.unregister(_finish)
    atexit._run_exitfuncs()
    for stream in (sys.stdout, sys.stderr):
        with suppress(Exception):
            stream.flush()
    _terminate()


def _terminate() -> None:
    signal.raise_signal(signal.SIGTERM)
    os._exit(128 + signal.SIGTERM)  # The first process of a container ignores the signal.
