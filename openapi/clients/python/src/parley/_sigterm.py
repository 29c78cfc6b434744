"""Delays the default effect of SIGTERM until the workers have stopped."""

import os
import signal
import threading
from collections.abc import Callable, Generator
from contextlib import contextmanager

_stops: set[Callable[[], object]] = set()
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
    """Calls `stop` on SIGTERM. The process then ends with the last such block."""
    _stops.add(stop)
    try:
        if received.is_set():
            stop()
        yield
    finally:
        _stops.discard(stop)
        _exit_if_due()


def _handle(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    received.set()
    for stop in list(_stops):
        stop()
    _exit_if_due()


def _exit_if_due() -> None:
    if received.is_set() and not _stops:
        signal.raise_signal(signal.SIGTERM)
        os._exit(128 + signal.SIGTERM)  # The first process of a container ignores the signal.
