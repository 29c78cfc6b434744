"""Bad tasks, stops and other events in the life of a Python program, against a real cluster."""

import asyncio
import threading
import unittest
from contextlib import suppress
from unittest import mock

import parley
from nodes import DEADLINE, same
from test_api import ClusterTest


class Lifecycle(ClusterTest):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        # Waits until the new cluster has reached the format level of time limits.
        cls.cluster.call("POST", "/tasks", {"kind": "unused", "time_limit_ms": 1})

    def test_end_of_the_loop_releases_tasks(self) -> None:
        client, started = parley.AsyncClient(self.cluster.urls, timeout=DEADLINE), asyncio.Event()

        async def handle(_: parley.Claim) -> None:
            started.set()
            await asyncio.Event().wait()

        async def work() -> None:
            async with client:
                await client.work("left", handle, grace=DEADLINE)

        async def main() -> str:
            task = await client.add_task("left", claim_timeout=600)
            worker = asyncio.create_task(work())
            await asyncio.wait_for(started.wait(), DEADLINE)
            assert not worker.done()
            return task

        same(self.cluster.call("GET", f"/tasks/{asyncio.run(main())}")["state"], "ready")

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

    async def test_hung_handlers_free_their_slot_up_to_a_limit(self) -> None:
        self.enterContext(mock.patch.multiple("parley._worker", HANDLER_GRACE=0.1, _MAX_ABANDONED=2))
        client, ended = self.connect(timeout=DEADLINE), threading.Event()
        self.addCleanup(ended.set)

        def block(claim: parley.Claim) -> None:
            if claim.payload:
                ended.wait()

        async def ignore_cancellation(claim: parley.Claim) -> None:
            while claim.payload and not ended.is_set():
                with suppress(asyncio.CancelledError):
                    await asyncio.sleep(0.05)

        healthy = []
        for kind in ("sync", "async"):
            client.add_task(kind, True, time_limit=1, max_attempts=1, priority=2)
            healthy.append(client.add_task(kind, False, priority=1))
            client.add_task(kind, True, time_limit=1, max_attempts=10)
        with self.assertLogs("parley", "ERROR"):
            async with parley.AsyncClient(self.cluster.urls, timeout=DEADLINE) as other:
                workers = [
                    asyncio.create_task(asyncio.to_thread(client.work, "sync", block)),
                    asyncio.create_task(other.work("async", ignore_cancellation)),
                ]
                await asyncio.wait(workers, timeout=DEADLINE)
        for worker, task in zip(workers, healthy, strict=True):
            same(client.task(task).state, "completed")
            self.assertRaisesRegex(RuntimeError, "2 task handlers hang", worker.result)


if __name__ == "__main__":
    unittest.main()
