"""The parts of the Python library that the shared scenarios do not reach, against a real cluster."""

import asyncio
import gc
import inspect
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import islice
from pathlib import Path
from typing import Any
from unittest import mock

import parley
from nodes import DEADLINE, NODES, Cluster, eventually, same
from parley import OutgoingMessage, txn


class ClusterTest(unittest.IsolatedAsyncioTestCase):
    tls = False
    cluster: Cluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster(Path(cls.enterClassContext(tempfile.TemporaryDirectory())), tls=cls.tls)
        cls.addClassCleanup(cls.cluster.kill, *NODES)
        cls.cluster.start(*NODES)

    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)  # It would report each blocking call to the cluster.

    def connect(self, **settings: Any) -> parley.Client:
        return self.enterContext(parley.Client(self.cluster.urls, ca=self.cluster.ca, **settings))

    @contextmanager
    def rejected(self, code: str) -> Iterator[None]:
        with self.assertRaises(parley.APIError) as caught:
            yield
        same(caught.exception.code, code)


class Calls(ClusterTest):
    def test_both_clients_have_the_same_methods(self) -> None:
        different = set(dir(parley.Client)) ^ set(dir(parley.AsyncClient))
        same({name for name in different if not name.startswith("_")}, {"close", "aclose"})

    def test_keys(self) -> None:
        client, key, large = self.connect(), "keys/\udcff", os.urandom(1500000)
        revision = client.put(key, large, if_absent=True, ttl=600)
        [item] = client.items("keys/")
        same((item.key, item.value, bool(item.lease)), (key, large, True))
        same(next(client.watch(key=key, from_revision=revision)).item, item)
        with self.rejected("precondition_failed"):
            client.put(key, "", if_absent=True)
        with self.rejected("precondition_failed"):
            client.delete(key, if_revision=revision + 1)
        with self.rejected("content_too_large"):
            client.put(key, large * 8)
        with self.rejected("bad_request"):
            client.delete_prefix("")
        with self.assertRaisesRegex(TypeError, "str or bytes"):
            client.put(key, 5)  # type: ignore[arg-type]
        same(client.increment("keys/n", -3), -3)
        same((client.delete_prefix("keys/"), client.delete(key)), (2, False))

    def test_transactions(self) -> None:
        client = self.connect()
        revision, sent = client.put("t/a", "1"), client.send("in", "x")
        message = client.receive("in")
        assert message
        outcome = client.transaction(
            when=[txn.exists("t/a"), txn.absent("t/b"), txn.revision_is("t/a", revision + 1, "lt")],
            then=[
                txn.put("t/b", "2", ttl=600),
                txn.delete("t/a"),
                txn.increment("t/n", 4),
                txn.ack(message),
                txn.send("out", "y"),
            ],
        )
        forwarded = client.receive("out")
        assert forwarded
        same(outcome.results, [outcome.revision, 1, 4, sent, forwarded.id])
        outcome = client.transaction(when=[txn.exists("t/a")], otherwise=[txn.get("t/a"), txn.get("t/b")])
        same((outcome.succeeded, outcome.results), (False, [None, client.get("t/b")]))

    def test_queues(self) -> None:
        client = self.connect()
        same((client.receive("q"), client.receive("q", wait=0.1)), (None, None))
        same(
            client.send("q", "a", dedupe="d", priority=1, ttl=600, delay=3.5),
            client.send("q", "a", dedupe="d"),
        )
        first = client.receive("q", wait=DEADLINE, visibility=600)
        assert first
        client.nack(first, delay=0.01)
        second = client.receive("q", wait=DEADLINE, visibility=600)
        assert second
        client.extend(second, 0.01)
        third = client.receive("q", wait=DEADLINE)
        same(third and third.attempt, 3)
        with self.rejected("receipt_expired"):
            client.ack(first)
        self.cluster.call("PUT", "/queues/q", {"max_length": 1})
        with self.rejected("queue_full"):
            self.connect(timeout=4).send("q", "b")

    async def test_send_succeeds_once_a_full_queue_has_room(self) -> None:
        self.cluster.call("PUT", "/queues/full", {"max_length": 1})
        async with parley.AsyncClient(self.cluster.urls, timeout=DEADLINE) as client:
            await client.send("full", "first", delay=2)
            second = asyncio.create_task(client.send("full", "second"))
            first = await client.receive("full", wait=DEADLINE)
            assert first
            await client.ack(first)
            sent, message = await second, await client.receive("full")
            same(message and message.id, sent)

    async def test_burst_of_calls_does_not_starve_renewals(self) -> None:
        async with parley.AsyncClient(self.cluster.urls, timeout=300) as client, client.lock("burst", ttl=5):
            sums = await asyncio.gather(*(client.increment("burst") for _ in range(2000)))
        same(sorted(sums), list(range(1, 2001)))

    def test_locks_and_elections(self) -> None:
        client = self.connect()
        with client.lock("l", shared=True), client.lock("l", shared=True, wait=0):
            for wait in (0, 0.2, 3.5):
                started = time.monotonic()
                with self.rejected("lock_held"), client.lock("l", wait=wait):
                    pass
                assert wait - 0.1 <= time.monotonic() - started < wait + 2.5
        with self.assertRaises(KeyError), client.lock("l", wait=0):
            raise KeyError
        for name in ("l", "elections/a:1,b=ü %"):
            with client.lock(name, wait=0) as lock:
                client.put("fenced", name, fence=lock)
        with client.campaign("e", "me", value="old") as leadership:
            client.proclaim(leadership, "new")
            same(client.leader("e"), parley.Leader("me", "new", leadership.token))
        same(client.leader("e"), None)

    def test_namespaces(self) -> None:
        client = self.connect()
        client.create_namespace("n", replicas=3, shards=2, depth=1)
        same(client.namespaces(), ["n"])
        with self.connect(namespace="n.0").lease() as lease:
            assert self.cluster.call("GET", f"/ns/n.0/leases/{lease.id}")
        client.delete_namespace("n")
        same(client.namespaces(), [])

    async def test_unusable_results_fail_only_their_task(self) -> None:
        async def handle(claim: parley.Claim) -> object:
            if claim.payload is None:
                raise asyncio.CancelledError  # As from awaiting a task that was cancelled.
            return [object(), b"x" * 200000, {"ok": True}][claim.payload]

        async with parley.AsyncClient(self.cluster.urls) as client:
            ids = [await client.add_task("r", payload, max_attempts=1) for payload in (None, 0, 1, 2)]
            later = await client.add_task(
                "r", after=ids[3:], delay=600, priority=1, claim_timeout=5, dedupe="d"
            )
            same((await client.task(later, wait=0.1)).state, "waiting")
            await client.cancel_task(later)
            with self.assertLogs("parley", "ERROR"):
                worker = asyncio.create_task(client.work(["other", "r"], handle))
                tasks = [await client.task(each, wait=15) for each in [*ids, later]]
            worker.cancel()
            await asyncio.wait([worker])
        same([task.state for task in tasks], ["failed"] * 3 + ["completed", "cancelled"])
        assert "not JSON serializable" in tasks[1].reason and "the limit is" in tasks[2].reason
        same(tasks[3].json(), {"ok": True})


class Topics(ClusterTest):
    def test_both_clients_take_the_same_arguments(self) -> None:
        blocking, asynchronous = (
            inspect.signature(each.subscribe).parameters for each in (parley.Client, parley.AsyncClient)
        )
        same(blocking, asynchronous)

    def test_subscribers(self) -> None:
        client, trace = self.connect(), "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
        with client.lock("publisher") as lock:
            offset = client.publish("t", "a", fence=lock, traceparent=trace)
        messages = client.subscribe("t", "s")
        first = next(messages)
        same((first.offset, first.body, first.traceparent, first.is_request), (offset, b"a", trace, False))
        assert first.time and abs(first.time.timestamp() - time.time()) < DEADLINE
        with self.rejected("message_not_found"):
            client.reply(first, "not a request")
        client.unsubscribe("t", "s")
        with self.rejected("subscriber_not_found"):
            next(messages)

    async def test_new_subscriber_can_skip_old_messages(self) -> None:
        async with parley.AsyncClient(self.cluster.urls) as client:
            await client.publish("next", "old")
            message = asyncio.ensure_future(anext(client.subscribe("next", "s", start="next")))
            path = "/topics/next/subscribers/s"
            await asyncio.to_thread(eventually, "the subscriber", lambda: self.cluster.call("GET", path))
            await client.publish("next", "new")
            same((await asyncio.wait_for(message, DEADLINE)).body, b"new")

    def test_transactions_consume_once(self) -> None:
        client = self.connect()
        offsets = client.transaction(then=[txn.publish("in", body) for body in "abc"]).results
        a, b, c = islice(client.subscribe("in", "s"), 3)
        same([a.offset, b.offset, c.offset], offsets)
        with self.rejected("cursor_moved"):
            client.transaction(then=[txn.advance(b), txn.increment("consumed")])
        for advance, count in ((txn.advance(a), 1), (txn.advance(c, first=b), 2)):
            outcome = client.transaction(then=[advance, txn.increment("consumed")])
            same(outcome.results, [advance.fields["offset"], count])
            with self.rejected("cursor_moved"):
                client.transaction(then=[advance, txn.increment("consumed")])

    def test_gaps(self) -> None:
        client = self.connect()
        self.cluster.call("PUT", "/topics/gaps", {"max_bytes": 1024})
        client.publish("gaps", "read")
        messages = client.subscribe("gaps", "s")
        client.ack(next(messages))
        removed, kept = (client.publish("gaps", bytes(600)) for _ in range(2))
        with self.assertRaises(parley.GapError) as caught:
            next(messages)
        same((caught.exception.topic, caught.exception.offset), ("gaps", removed))
        gap, message = islice(client.subscribe("gaps", "s", include_gaps=True), 2)
        same((gap.is_gap, gap.offset, message.is_gap, message.offset), (True, removed, False, kept))
        client.transaction(then=[txn.advance(gap)])
        same(next(client.subscribe("gaps", "s")), message)

    async def test_requests(self) -> None:
        async with parley.AsyncClient(self.cluster.urls) as client:
            request = asyncio.create_task(client.request("r", "ping", wait=DEADLINE))
            message = await anext(client.subscribe("r", "s"))
            same([await client.reply(message, body) for body in ("", "late")], [True, False])
            same(await request, b"")
            for wait in (0.2, 3.5):
                started = time.monotonic()
                same(await client.request("r", "unanswered", wait=wait), None)
                assert wait - 0.1 <= time.monotonic() - started < wait + 2
            for wait in (0, 601):
                with self.assertRaisesRegex(ValueError, "wait"):
                    await client.request("r", "invalid", wait=wait)
        same(self.cluster.call("GET", "/topics/r")["messages"], 3)

    def test_iteration_spans_batches_and_ends_with_its_client(self) -> None:
        client, bodies = self.connect(), [b"%d" % number for number in range(2500)]
        for start in range(0, len(bodies), 100):
            client.transaction(then=[txn.publish("many", body) for body in bodies[start : start + 100]])
        messages = client.subscribe("many", "s")
        same([message.body for message in islice(messages, 2400)], bodies[:2400])
        client.close()
        self.assertRaises(parley.ClosedError, next, messages)

    def test_max_outage(self) -> None:
        with parley.Client(self.cluster.urls[0]) as client:
            offset, messages = client.publish("outage", ""), client.subscribe("outage", "s", max_outage=1)
            same(next(messages).offset, offset)
            with self.cluster.killed(0), self.assertRaises(parley.UnavailableError):
                next(messages)


class Participants(ClusterTest):
    def test_both_clients_take_the_same_arguments(self) -> None:
        same(*(inspect.signature(each.inbox).parameters for each in (parley.Client, parley.AsyncClient)))

    def test_inboxes_and_states(self) -> None:
        self.connect().create_namespace("sharded", shards=2, depth=1)
        for namespace in ("default", "sharded"):
            with self.subTest(namespace):
                self.check_inbox_and_state(self.connect(namespace=namespace), "p/../é ?")

    def check_inbox_and_state(self, client: parley.Client, name: str) -> None:
        binary, trace = bytes(range(256)), "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
        with client.participant(name):
            self.assertIn(name, client.participants())
            same((client.state(name), client.read_inbox(name, wait=0.1)), (None, []))
            ids = [client.send_message(name, binary, sender=name, ttl=600, traceparent=trace)]
            ids += client.send_messages([OutgoingMessage(name, ""), OutgoingMessage(name, "c", "other")])
            read = client.read_inbox(name)
            same([(each.id, each.body) for each in read], list(zip(ids, (binary, b"", b"c"), strict=True)))
            same((read[0].sender, (read[0].traceparent or "")[:35]), (name, trace[:35]))
            same(next(client.inbox(name, channel="other")), read[2])
            for _ in range(2):
                client.ack(read[0])
            with self.rejected("message_not_found"):
                client.step(name, take=read)
            client.set_state(name, 10**30)
            sent = client.step(name, take=read[1:], send=[OutgoingMessage(name, "d")]).sent
            same([each.id for each in client.read_inbox(name)], sent)
        same(client.state(name), 10**30)
        client.step(name, state="я" * 12_000)  # It exceeds the limit only if it is escaped.
        same(client.state(name), "я" * 12_000)
        client.step(name, state=None)
        same(client.state(name), None)
        client.remove_participant(name)
        with self.rejected("participant_not_found"):
            client.read_inbox(name)

    def test_steps_and_snapshots(self) -> None:
        client = self.connect()
        with client.participant("a"), client.participant("b"):
            client.set_state("a", 100)
            with self.rejected("txn_failed"):
                client.step("a", state=0, when=[txn.exists("paid")])
            with self.rejected("participant_not_found"):
                client.send_messages([OutgoingMessage("b", "1"), OutgoingMessage("missing", "2")])
            with client.lock("a") as lock:
                outcome = client.step(
                    "a", state=90, send=[OutgoingMessage("b", "10")], then=[txn.put("paid", "10")], fence=lock
                )
            same(outcome.results, [outcome.revision])
            snapshot = client.global_snapshot()
            same((snapshot.complete, snapshot.states["a"]), (True, 90))
            payments = [(each.id, each.to, each.body) for each in snapshot.messages if each.sender == "a"]
            same(payments, [(outcome.sent[0], "b", b"10")])

    def test_gaps(self) -> None:
        client = self.connect()
        self.cluster.create_inbox_gap("gaps")
        with client.participant("gaps"):
            client.send_message("gaps", "kept")
            with self.assertRaises(parley.InboxGapError) as caught:
                client.read_inbox("gaps")
            gap, message = islice(client.inbox("gaps", include_gaps=True), 2)
            same((gap, gap.sender, bool(gap.reason)), (caught.exception.gap, None, True))
            same(message.body, b"kept")
            client.ack(gap)
            same(next(client.inbox("gaps")), message)

    def test_iteration_spans_batches(self) -> None:
        client, bodies = self.connect(), [b"%d" % number for number in range(1500)]
        with client.participant("many"):
            for start in range(0, len(bodies), 500):
                client.send_messages([OutgoingMessage("many", body) for body in bodies[start : start + 500]])
            messages = client.inbox("many")
            for start in range(0, len(bodies), 300):
                batch = list(islice(messages, 300))
                same([message.body for message in batch], bodies[start : start + 300])
                client.step("many", take=batch)

    def test_broadcast_is_read_at_each_node(self) -> None:
        client = self.connect()
        sent = client.broadcast("all", channel="news")
        for node in NODES:
            message = next(client.inbox(f"n{node}", channel="news"))
            same((message.id, message.body), (sent, b"all"))
            client.ack(message)
            same(client.read_inbox(f"n{node}", channel="news"), [])


class Interruptions(ClusterTest):
    async def test_cancelled_receiver_takes_no_message(self) -> None:
        async with parley.AsyncClient(self.cluster.urls) as client:
            with self.assertRaises(TimeoutError):
                await asyncio.wait_for(client.receive("q", wait=DEADLINE), 0.5)
            await client.send("q", "a")
            message = await client.receive("q", wait=DEADLINE)
            same(message and message.attempt, 1)

    async def test_cancellation_works_at_any_point(self) -> None:
        async def hold() -> None:
            async with client.lock("any", ttl=600):
                await asyncio.Event().wait()

        async def watch() -> None:
            await anext(client.watch("nothing/"))

        async with parley.AsyncClient(self.cluster.urls) as client:
            for steps in range(150):
                for call in (hold, watch):
                    task = asyncio.create_task(call())
                    for _ in range(steps):
                        await asyncio.sleep(0)
                    task.cancel()
                    await asyncio.wait([task], timeout=20)
                    assert task.cancelled(), f"{call.__name__} after {steps} steps"
        same(self.cluster.call("GET", "/locks/any")["held"], False)

    async def test_cancellation_during_the_release_frees_the_lock(self) -> None:
        async with parley.AsyncClient(self.cluster.urls) as client:
            with self.assertRaises(TimeoutError):
                async with asyncio.timeout(None) as scope, client.lock("release", ttl=600):
                    scope.reschedule(0)
        same(self.cluster.call("GET", "/locks/release")["held"], False)

    async def test_a_wait_outlasts_the_limit_of_the_server(self) -> None:
        async def take() -> int:
            async with client.lock("patient") as lock:
                return lock.token

        async with parley.AsyncClient(self.cluster.urls) as client:
            self.enterContext(mock.patch("parley._locks._MAX_SERVER_WAIT", 0.2))
            async with client.lock("patient") as first:
                waiter = asyncio.create_task(take())
                await asyncio.sleep(1.5)
                self.assertFalse(waiter.done())
            self.assertGreater(await asyncio.wait_for(waiter, DEADLINE), first.token)

    async def test_sleep_ends_at_the_loss_without_the_loop(self) -> None:
        async with parley.AsyncClient(self.cluster.urls) as client:
            with self.assertRaises(parley.LostError):
                async with client.lock("blocked", ttl=3) as lock:
                    started = time.monotonic()
                    lock.sleep(20)
        self.assertLess(time.monotonic() - started, 15)

    async def test_queued_calls_keep_their_deadline(self) -> None:
        async with parley.AsyncClient(self.cluster.urls[0], timeout=1) as client:
            with self.cluster.paused(0):
                calls = (client.put(f"queued/{number}", "") for number in range(200))
                errors = await asyncio.gather(*calls, return_exceptions=True)
        unsent = [isinstance(error, parley.UnavailableError) for error in errors].index(True)
        self.assertIn("too many calls", str(errors))
        same(self.cluster.call("GET", f"/kv/queued/{unsent}"), None)

    async def test_another_loop_sends_nothing(self) -> None:
        async with parley.AsyncClient(self.cluster.urls) as client:
            await client.increment("loops")
            with self.assertRaisesRegex(RuntimeError, "one event loop"):
                await asyncio.to_thread(asyncio.run, client.increment("loops"))
            same(await client.increment("loops"), 2)

    async def test_waiters_keep_their_order(self) -> None:
        order: list[int] = []
        waiters = []

        async def wait(number: int) -> None:
            async with client.lock("fifo"):
                order.append(number)

        async with parley.AsyncClient(self.cluster.urls) as client:
            async with client.lock("fifo"):
                for number in range(2):
                    waiters.append(asyncio.create_task(wait(number)))
                    await asyncio.sleep(2)  # Only the first waiter has reconnected at the release.
            await asyncio.gather(*waiters)
        same(order, [0, 1])

    async def test_holder_stops_before_its_successor_starts(self) -> None:
        order = []

        async def succeed() -> None:
            async with parley.AsyncClient(self.cluster.urls[leader]) as other, other.lock("l"):
                order.append("started")

        leader = self.cluster.leader()
        follower = (leader + 1) % len(NODES)
        async with parley.AsyncClient(self.cluster.urls[follower]) as client:
            with ExitStack() as faults, self.assertRaises(parley.LostError):
                async with client.lock("l", ttl=5):
                    faults.enter_context(self.cluster.paused(follower))
                    successor = asyncio.create_task(succeed())
                    try:
                        await asyncio.sleep(DEADLINE)
                    finally:
                        order.append("stopped")
        await successor
        same(order, ["stopped", "started"])

    async def test_watch_without_a_revision_resumes_from_its_start(self) -> None:
        async with parley.AsyncClient(self.cluster.urls) as client:
            await client.put("w/before", "")
            with self.assertLogs("parley", "INFO") as logs:
                change = asyncio.ensure_future(anext(client.watch("w/")))
                await asyncio.to_thread(eventually, "a connection", lambda: logs.output)
                with self.cluster.killed(0):
                    self.cluster.call("PUT", "/kv/w/after", 1)
                same((await asyncio.wait_for(change, DEADLINE)).key, "w/after")

    def test_max_outage(self) -> None:
        with parley.Client(self.cluster.urls[0]) as client:
            mirror = client.mirror("nothing/", max_outage=1)
            same(next(mirror), {})
            with self.cluster.killed(0), self.assertRaises(parley.UnavailableError):
                next(mirror)

    def test_signals_release_locks_and_tasks(self) -> None:
        program = """if True:
            import parley, signal, sys
            with parley.Client(sys.argv[1]) as client, client.lock("signal", ttl=600):
                signal.signal(signal.SIGINT, signal.default_int_handler)
                signal.signal(signal.SIGTERM, lambda *_: client.close())
                client.work("signal", lambda task: print(flush=True) or task.sleep(600))
        """
        client = self.connect()
        task = client.add_task("signal", claim_timeout=600)
        for number, code in ((signal.SIGINT, -signal.SIGINT), (signal.SIGTERM, 0)):
            process = self.enterContext(
                subprocess.Popen(
                    [sys.executable, "-c", program, self.cluster.urls[0]],
                    stdout=subprocess.PIPE,
                    stderr=subprocess.DEVNULL,
                )
            )
            self.addCleanup(process.kill)
            assert process.stdout and process.stdout.readline()
            process.send_signal(number)
            same(process.wait(DEADLINE), code)
            same(
                (client.task(task).state, self.cluster.call("GET", "/locks/signal")["held"]), ("ready", False)
            )

    def test_handler_uses_its_client_while_it_closes(self) -> None:
        client, closing = self.connect(), self.connect()
        ids = [client.add_task("closing", payload, max_attempts=1) for payload in ("exit", "close")]

        def handle(claim: parley.Claim) -> int:
            if claim.payload == "exit":
                sys.exit(1)
            closing.close()
            return closing.increment("closing")

        with self.assertLogs("parley", "ERROR"):
            closing.work("closing", handle)
        same([client.task(each).state for each in ids], ["failed", "completed"])

    def test_dropped_client_ends_its_thread(self) -> None:
        before = set(threading.enumerate())
        parley.Client(self.cluster.urls).get("a")
        gc.collect()
        eventually("the thread to end", lambda: set(threading.enumerate()) <= before)

    def test_stale_reads_need_no_quorum(self) -> None:
        with parley.Client(self.cluster.urls[0]) as client:
            client.put("stale/a", "1")
            with self.cluster.killed(1), self.cluster.killed(2):
                [item] = client.items("stale/", stale=True)
                same((item.text, client.get("stale/a", stale=True)), ("1", item))

    def test_closed_or_forked_client_fails_clearly(self) -> None:
        client = self.connect()
        with mock.patch("os.getpid", return_value=0), self.assertRaisesRegex(RuntimeError, "fork"):
            client.get("a")
        client.close()
        self.assertRaises(parley.ClosedError, client.get, "a")


class Settings(ClusterTest):
    tls = True

    def test_credentials(self) -> None:
        self.cluster.enable_authentication("read,write,watch=kv")
        directory, token = self.cluster.directory, self.cluster.create_token()["token"]
        for encoding in ("utf-8-sig", "utf-16"):
            (directory / "token").write_text(token + "\r\n", encoding)
            client = self.connect(token_file=directory / "token")
            (directory / "token").write_text("")
            client.increment("n")
        client = self.connect(token=token)
        same(client.increment("n"), 3)
        with self.rejected("permission_denied"):
            client.work("kind", print, concurrency=2)

        # Dropped iterators must close their streams, or they would use up this limit.
        self.cluster.call("PUT", "/auth/limits/app", {"watches": 1})
        same([next(client.mirror("n"))["n"].json() for _ in range(5)], [3] * 5)

        self.cluster.kill(*NODES)
        self.cluster.start(*NODES, flags=[f"--tls-client-ca={self.cluster.ca}"])
        client = self.connect(cert=directory / "certs/app.crt", key=directory / "certs/app.key")
        same(client.increment("n"), 4)
        self.assertRaises(parley.APIError, self.connect().get, "n")

    def test_bad_settings_name_their_cause(self) -> None:
        missing = str(self.cluster.directory / "missing")
        for variable, value, cause in (
            ("ENDPOINTS", "127.0.0.1:1", "not a URL"),
            ("ENDPOINTS", "http://127.0.0.1:99999", "not a URL"),
            ("ENDPOINTS", ",", "at least one"),
            ("TIMEOUT", "soon", "PARLEY_TIMEOUT"),
            ("TIMEOUT", "0", "positive"),
            ("AUTH_TOKEN", "a\r\nb", "one word"),
            ("TOKEN_FILE", missing, "token file"),
            ("CA", missing, "CA file"),
            ("CA", os.devnull, "CA file"),
            ("CLIENT_CERT", missing, "certificate"),
        ):
            with mock.patch.dict(os.environ, {f"PARLEY_{variable}": value}):
                self.assertRaisesRegex(ValueError, cause, parley.Client)


if __name__ == "__main__":
    unittest.main()
