"""Prints results in the format of ../../checks.sh."""

import time

MAX_PROBLEMS_SHOWN = 10


def say(text):
    print(f"long-soak: {text}", flush=True)


def timestamp():
    """In UTC, as in the nodes' logs."""
    return time.strftime("%T", time.gmtime())


def announce(text):
    say(f"{timestamp()} {text}")


class Report:
    def __init__(self):
        self.has_failed = False

    def check(self, claim, problems):
        """The claim holds if there are no problems. The run continues either way, so that it finds all of them."""
        try:
            problems = list(problems)
        except Exception as error:  # noqa: BLE001
            problems = [repr(error)]
        if not problems:
            say(f"ok: {claim}")
            return
        self.has_failed = True
        say(f"FAILED: {claim}: {len(problems)} problems")
        for problem in problems[:MAX_PROBLEMS_SHOWN]:
            say(f"    {problem}")
