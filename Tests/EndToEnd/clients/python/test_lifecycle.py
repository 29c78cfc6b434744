"""Bad tasks, stops and other events in the life of a Python program, against a real cluster."""

import asyncio
import shutil
import signal
import subprocess
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from unittest import mock

import parley
from nodes import DEADLINE, NODES, eventually, same
from test_api import ClusterTest

TERMINATED_PROGRAM = """
import asyncio, atexit, os, signal, sys, threading
atexit.register(print, "atexit")
import parley
url, mode = sys.argv[1:]
parley._sigterm._UNWIND_SECONDS = 0.1 if mode == "stuck" else 600
parley._sigterm._EXECUTOR_SECONDS = 0.1

def handle(task):
    os.kill(os.getpid(), signal.SIGTERM)

def block(task):
    handle(task)
    threading.Event().wait()

async def handle_async(task):
    handle(task)

async def main():
    async with parley.AsyncClient(url, timeout=60) as client, client.lock(mode, ttl=600):
        try:
            if mode == "coroutine":
                await client.work(mode, handle_async, grace=60)
            elif mode == "to_thread":
                await client.work(mode, lambda task: asyncio.to_thread(block, task), grace=0)
            else:
                await asyncio.gather(*(client.work(mode, handle_async, grace=60) for _ in range(2)))
        finally:
            print(await client.increment(mode))

if mode == "stuck":
    threading.Thread(target=threading.Event().wait).start()
if mode in ("thread", "stuck"):
    with parley.Client(url, timeout=60) as client, client.lock(mode, ttl=600):
        try:
            client.work(mode, handle, grace=60)
        finally:
            print(client.increment(mode))
else:
    asyncio.run(main())
print("continued")
"""


class Lifecycle(ClusterTest):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        # Waits until the new cluster has reached the format level of backoffs.
        cls.cluster.call("POST", "/tasks", {"kind": "unused", "backoff_ms": 1})

    def test_failed_task_group_fails_only_its_task(self) -> None:
        async def fail() -> None:
            raise ValueError

        async def handle(_: parley.Claim) -> None:
            async with asyncio.TaskGroup() as group:
                group.create_task(fail())

        async def main() -> None:
            async with parley.AsyncClient(self.cluster.urls, timeout=DEADLINE) as client:
                task = await client.add_task("group", max_attempts=2, backoff=0.01)
                worker = asyncio.create_task(client.work("group", handle))
                same((await client.task(task, wait=DEADLINE)).state, "failed")
                same(worker.cancel(), True)

        with self.assertLogs("parley"):
            asyncio.run(main())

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

    def test_sigterm_unwinds_the_program(self) -> None:
        client, runs = self.connect(timeout=DEADLINE), []
        for mode in ("thread", "coroutine", "gather", "to_thread", "stuck"):
            command = [sys.executable, "-c", TERMINATED_PROGRAM, ",".join(self.cluster.urls), mode]
            process = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
            self.addCleanup(process.kill)
            runs.append((mode, process, client.add_task(mode)))
        for mode, process, task in runs:
            with self.subTest(mode):
                output, _ = process.communicate(timeout=DEADLINE)
                state = "ready" if mode == "to_thread" else "completed"
                same((process.returncode, client.task(task).state), (-signal.SIGTERM, state))
                if mode != "stuck":
                    same((output, self.cluster.call("GET", f"/locks/{mode}")["held"]), ("1\natexit\n", False))

    def test_duplicates_are_reported(self) -> None:
        client = self.connect(timeout=DEADLINE)
        for add in (client.add_task, client.send):
            first, second = (add("twice", "x", dedupe="d") for _ in range(2))
            same((first.duplicate, second.duplicate, second), (False, True, str(first)))

    def test_traces_reach_handlers(self) -> None:
        trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
        with ThreadPoolExecutor() as pool, self.connect(timeout=DEADLINE) as client:
            client.send("traced", "x", traceparent=trace)
            message = client.receive("traced")
            same(message and message.traceparent, trace)
            pool.submit(client.work, "traced", lambda claim: claim.traceparent)
            for sent, received in ((trace, trace), ("é\n", None)):
                same(client.task(client.add_task("traced", traceparent=sent), wait=DEADLINE).json(), received)

    def test_bulk_cancellation_takes_all_pages(self) -> None:
        client = self.connect(timeout=DEADLINE)
        task = {"kind": "bulk", "after": [client.add_task("bulk")]}
        self.cluster.call("POST", "/tasks", {"tasks": [task] * 1000})
        with self.rejected("bad_request"):
            client.cancel_tasks()
        same((client.cancel_tasks("bulk", state="claimed"), client.cancel_tasks("bulk")), (0, 1001))

    def test_schedules(self) -> None:
        client = self.connect(timeout=DEADLINE)
        schedule = client.set_schedule(
            "leap", "0 12 29 2 *", "report", [1], time_zone="Asia/Kolkata", skip_overlap=True, time_limit=5
        )
        same((f"{schedule.next:%m-%d %H:%M %Z}", schedule.payload), ("02-29 06:30 UTC", [1]))
        same((client.schedule("leap"), client.schedules()), (schedule, [schedule]))
        client.pause_schedule("leap")
        first, second = (client.trigger_schedule("leap") for _ in range(2))
        same((client.task(first).kind, first.duplicate, second.duplicate), ("report", False, True))
        same([(each.paused, each.last_task) for each in client.schedules()], [(True, first)])
        client.resume_schedule("leap")
        same(client.schedules()[0].paused, False)
        client.delete_schedule("leap")
        same(client.schedule("leap"), None)

    def test_close_releases_a_lock_only_after_its_block(self) -> None:
        def is_held() -> bool:
            return bool(self.cluster.call("GET", "/locks/closing")["held"])

        pool = self.enterContext(ThreadPoolExecutor())
        self.enterContext(mock.patch("parley._loop._RELEASE_WAIT", 0.2))
        for in_other_thread in (False, True):
            client = self.connect(timeout=DEADLINE)
            with client.lock("closing", ttl=600) as lock:
                if in_other_thread:
                    pool.submit(client.close).result(DEADLINE)
                else:
                    client.close()
                same((lock.lost, is_held()), (True, True))
            eventually("the release", lambda: not is_held())


class Certificates(ClusterTest):
    tls = True

    def test_renewed_files_are_used(self) -> None:
        self.enterContext(mock.patch("parley._tls._CHECK_INTERVAL", 0))
        self.cluster.command("certs", "certs", "--client=stranger")
        self.cluster.enable_authentication("read,write,watch=kv")
        self.cluster.kill(*NODES)
        self.cluster.start(*NODES, flags=[f"--tls-client-ca={self.cluster.ca}"])
        certs = self.cluster.directory / "certs"
        cert, key = (shutil.copy(certs / f"app.{suffix}", certs.parent) for suffix in ("crt", "key"))
        client = self.connect(cert=cert, key=key, timeout=DEADLINE)
        same(client.increment("n"), 1)

        shutil.copy(certs / "stranger.crt", cert)
        with self.assertLogs("parley", "WARNING"):
            same(client.increment("n"), 2)
        shutil.copy(certs / "stranger.key", key)
        self.assertRaises(parley.APIError, client.get, "n")

        shutil.copy(certs / "app.crt", cert)
        shutil.copy(certs / "app.key", key)
        same(client.increment("n"), 3)


if __name__ == "__main__":
    unittest.main()
