"""Bad tasks, stops and other events in the life of a Python program, against a real cluster."""

import asyncio
import unittest

import parley
from nodes import DEADLINE, same
from test_api import ClusterTest


class Lifecycle(ClusterTest):
    async def test_failures(self) -> None:
        class Unprintable(BaseException):
            def __str__(self) -> str:
                raise ValueError

        cases = [
            (object(), 1, "FinalError: the result cannot be stored"),
            (b"x" * 200000, 1, "FinalError: the result has 200000 bytes"),
            (parley.FinalError("no such user"), 1, "FinalError: no such user\n"),
            (ValueError("€" * 9000), 2, "ValueError: €€"),
            (Unprintable(), 2, "Unprintable: "),
        ]

        def handle(claim: parley.Claim) -> object:
            if isinstance(outcome := cases[claim.payload][0], BaseException):
                raise outcome
            return outcome

        client = self.connect(timeout=DEADLINE)
        with self.assertLogs("parley", "ERROR"), client:
            ids = [client.add_task("bad", index, max_attempts=2) for index in range(len(cases))]
            worker = asyncio.get_running_loop().run_in_executor(None, client.work, "bad", handle)
            tasks = [client.task(each, wait=DEADLINE) for each in ids]
        await worker
        for task, (outcome, attempts, start) in zip(tasks, cases, strict=True):
            same((task.state, task.attempts, task.reason[: len(start)]), ("failed", attempts, start))
            same("raise outcome" in task.reason, isinstance(outcome, BaseException))
            self.assertLessEqual(len(task.reason.encode()), 4096)


if __name__ == "__main__":
    unittest.main()
