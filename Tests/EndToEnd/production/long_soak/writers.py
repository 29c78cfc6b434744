"""Writes a new key in each step, so that no later write can hide a loss."""

import time
from dataclasses import dataclass

from .load import Load

PREFIX = "written/"
# A restore selects writes by the time in the Raft log, which only approximates this process's clock.
CLOCK_TOLERANCE_SECONDS = 0.5


@dataclass(frozen=True)
class Restore:
    """Wall-clock times."""

    target: float
    began: float
    ended: float

    def may_undo(self, sent, acknowledged):
        return acknowledged > self.target - CLOCK_TOLERANCE_SECONDS and sent < self.ended

    def must_undo(self, sent, acknowledged):
        return sent > self.target + CLOCK_TOLERANCE_SECONDS and acknowledged < self.began


class Writer(Load):
    def __init__(self, client, namespace, interval, restores=()):
        super().__init__(f"writes to {namespace}", interval)
        self._client = client
        self._restores = restores
        self._sent = {}
        self._acknowledged = {}

    def step(self, number):
        self._sent.setdefault(number, time.time())
        self._client.put(f"{PREFIX}{number}", str(number))
        self._acknowledged[number] = time.time()

    def lost_data(self):
        stored = {item.key: item.text for item in self._client.items(PREFIX)}
        tested_restores = set()
        for number, acknowledged in self._acknowledged.items():
            key = f"{PREFIX}{number}"
            times = self._sent[number], acknowledged
            undoing = {restore for restore in self._restores if restore.must_undo(*times)}
            tested_restores |= undoing
            if key not in stored:
                if not any(restore.may_undo(*times) for restore in self._restores):
                    yield f"{key} is lost"
            elif undoing:
                yield f"{key} has survived a restore to an earlier time"
            elif stored[key] != str(number):
                yield f"{key} has the value {stored[key]!r}"
        for restore in set(self._restores) - tested_restores:
            yield f"{restore} had no write to undo"
