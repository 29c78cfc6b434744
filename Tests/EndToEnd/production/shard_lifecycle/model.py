"""What the clients have written and when, and thus what a watch or a restore may contain."""

import math
from collections import defaultdict
from dataclasses import dataclass

# An entry's time is rounded, and is that of the turn in which the leader has appended it.
CLOCK_SLACK_SECONDS = 0.1


@dataclass
class Write:
    key: str
    # None deletes the key.
    value: str | None
    sent: float
    # Infinite while the outcome is unknown.
    acknowledged: float = math.inf


class Model:
    """A key has one writer, and only its last write can have an unknown outcome."""

    def __init__(self):
        self.writes = defaultdict(list)

    def state_problems(self, state, start, end):
        """Compares keys and values, of which each must be from some time between `start` and `end`."""
        for key in state.keys() | self.writes.keys():
            writes = self.writes.get(key, [])
            done = sum(write.acknowledged < start - CLOCK_SLACK_SECONDS for write in writes)
            begun = sum(write.sent <= end + CLOCK_SLACK_SECONDS for write in writes)
            allowed = [None, *(write.value for write in writes)][done : begun + 1]
            if state.get(key) not in allowed:
                yield f"{key} is {state.get(key)}, but must be one of {allowed}"

    def event_problems(self, events, state):
        """Compares the values that a watch has seen for each key. The final `state` settles the unknown outcomes."""
        for key in events.keys() | self.writes.keys():
            writes = self.writes.get(key, [])
            expected = [write.value for write in writes if write.acknowledged < math.inf or write.value == state.get(key)]
            if events.get(key, []) != expected:
                yield f"{key} has the events {events.get(key)} instead of {expected}"
