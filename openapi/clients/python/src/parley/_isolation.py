"""Runs a task alone if it may crash the process, so that it uses up only its own attempts."""

import asyncio
import math
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

from ._holds import now

# The attempt of an isolated task then counts only from its first heartbeat, which precedes its handler.
# If another task crashes the worker before that, the claim costs no attempt.
CLAIM_PREFERENCE = "provisional-claim"
_POLL_SECONDS = 0.05
# How long the other tasks get to finish. It is short, because every worker may wait for the same task.
_MAX_WAIT = 5.0
# An isolated task that hangs must not stop the other slots for longer.
_MAX_EXCLUSIVE_TIME = 60.0


class Isolation:
    def __init__(self) -> None:
        self._active = 0
        self._serial_until = -math.inf

    @asynccontextmanager
    async def turn(self) -> AsyncGenerator[None, None]:
        """Waits until a slot may claim, run and report one task."""
        while self._active and now() < self._serial_until:
            await asyncio.sleep(_POLL_SECONDS)
        self._active += 1
        try:
            yield
        finally:
            self._active -= 1

    def admit(self, *, needs_isolation: bool) -> bool:
        """A task that may not run must be released for another worker."""
        is_alone = self._active == 1
        if not needs_isolation:
            if is_alone:
                self._serial_until = -math.inf
            return True
        if not is_alone and now() < self._serial_until:
            return False
        has_waited = now() < self._serial_until + _MAX_WAIT
        self._serial_until = now() + (_MAX_EXCLUSIVE_TIME if is_alone or has_waited else _MAX_WAIT)
        return is_alone or has_waited

    def finish_isolated_task(self) -> None:
        """The slots still take turns for a while, because such tasks come in groups."""
        self._serial_until = now() + _MAX_WAIT
