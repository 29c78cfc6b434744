"""Threads for task handlers."""

import threading
from collections.abc import Callable
from concurrent.futures import Future
from queue import SimpleQueue


class HandlerThreads:
    """Unlike those of `ThreadPoolExecutor`, a thread whose handler hangs does not keep the process alive."""

    def __init__(self) -> None:
        self._count = 0
        self._idle = threading.Semaphore(0)
        self._calls: SimpleQueue[tuple[Callable[[], object], Future[object]] | None] = SimpleQueue()

    def submit(self, call: Callable[[], object]) -> Future[object]:
        """Starts a thread if none is idle."""
        if not self._idle.acquire(blocking=False):
            threading.Thread(target=self._run, name=f"parley-task_{self._count}", daemon=True).start()
            self._count += 1
        future: Future[object] = Future()
        future.add_done_callback(lambda _: self._idle.release())
        self._calls.put((call, future))
        return future

    def close(self) -> None:
        for _ in range(self._count):
            self._calls.put(None)

    def _run(self) -> None:
        for call, future in iter(self._calls.get, None):
            if not future.set_running_or_notify_cancel():
                continue
            try:
                future.set_result(call())
            except BaseException as error:  # noqa: BLE001 - the worker reports it
                future.set_exception(error)
