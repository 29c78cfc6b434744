"""The base of the soak's clients: a thread that repeats one step, and records its outages."""

import threading
import time

from .report import timestamp

# No fault takes away a quorum, so no client may be stuck for this long.
MAX_OUTAGE_SECONDS = 60


class DataLossError(Exception):
    """Something that the cluster has acknowledged is gone or wrong. Unlike other errors, no fault excuses it."""


class Load:
    claim = "nothing is lost"

    def __init__(self, name, interval):
        self.name = name
        self.steps = 0
        self.errors = []
        self.longest_outage = 0
        self._interval = interval
        self._loss = None
        self._last_success = None
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def step(self, number):
        """A step that raises an exception is repeated with the same number."""
        raise NotImplementedError

    def lost_data(self):
        """Describes what is missing at the end, unless each step has checked that already."""
        return []

    def start(self):
        self._thread.start()

    def stop(self):
        self._stopped.set()
        self._record_progress()

    def problems(self):
        self._thread.join(MAX_OUTAGE_SECONDS)
        if self._loss:
            yield self._loss
        elif self.longest_outage > MAX_OUTAGE_SECONDS or self._thread.is_alive():
            yield f"no progress for {self.longest_outage:.0f} s; the last errors are {self.errors[-3:]}"
        yield from self.lost_data()

    def _record_progress(self):
        now = time.monotonic()
        self.longest_outage = max(self.longest_outage, now - (self._last_success or now))
        self._last_success = now

    def _run(self):
        due = time.monotonic()
        while not self._stopped.wait(max(0, due - time.monotonic())):
            due = time.monotonic() + self._interval
            try:
                self.step(self.steps)
            except DataLossError as error:
                self._loss = f"{timestamp()} {error}"
                return
            except Exception as error:  # noqa: BLE001
                self.errors.append(f"{timestamp()} {self.name}: {error!r}")
            else:
                self._record_progress()
                self.steps += 1
