"""The asyncio client, which maps calls to requests."""

import math
import os
import socket
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from typing import Any, Literal, Self

from . import _participants, _services, _settings, _sigterm, _topics, _watch, txn
from ._encoding import (
    JSONObject,
    duration,
    milliseconds,
    segment,
    to_bytes,
    to_json,
    without_none,
)
from ._errors import APIError
from ._holds import Lease, Lock
from ._locks import hold_lease, hold_lock
from ._models import (
    AddedID,
    Change,
    GlobalSnapshot,
    InboxMessage,
    Instance,
    Item,
    Leader,
    Message,
    OutgoingMessage,
    Schedule,
    Task,
    TopicMessage,
)
from ._settings import FilePath, RoutingMode
from ._tls import TLSSource
from ._tokens import TokenSource
from ._transport import Query, Request, Response, Transport, polls
from ._worker import DEFAULT_GRACE, Handler, Worker


class AsyncClient:
    """A client for one event loop. Omitted settings come from the `PARLEY_*` environment variables.

    Durations are in seconds. `timeout` is the deadline of each call, including failover and retries.
    `routing` selects which replicas of a namespace get requests directly.
    """

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        namespace: str | None = None,
        timeout: float | None = None,
        token: str | None = None,
        token_file: FilePath | None = None,
        identity_file: FilePath | None = None,
        binding: str | None = None,
        ca: FilePath | None = None,
        cert: FilePath | None = None,
        key: FilePath | None = None,
        routing: RoutingMode | None = None,
    ) -> None:
        self._transport = Transport(
            _settings.base_urls(endpoints, namespace),
            _settings.call_timeout(timeout),
            TokenSource(token, token_file, identity_file, binding),
            TLSSource(ca, cert, key),
            _settings.routing_mode(routing),
        )
        self._cancels_on_loss = True
        self._participants = _participants.Participants(self._transport)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Closes the connections."""
        await self._transport.close()

    # Keys

    async def get(self, key: str, *, stale: bool = False) -> Item | None:
        """Reads a key. Returns None if it does not exist. A `stale` read needs no quorum."""
        query: Query = {"meta": True, "consistency": "stale" if stale else None}
        fields = await self._find(Request("GET", f"/kv/{segment(key)}", query), "key_not_found")
        return Item._parse(fields) if fields else None

    async def put(
        self,
        key: str,
        value: str | bytes,
        *,
        if_revision: int | None = None,
        if_absent: bool = False,
        ttl: float | None = None,
        lease: str | None = None,
        fence: Lock | None = None,
    ) -> int:
        """Writes a key, and returns the revision. A failed condition is the error `precondition_failed`."""
        query: Query = {"if_rev": if_revision, "if_absent": if_absent, "ttl": duration(ttl), "lease": lease}
        fields = await self._write("PUT", f"/kv/{segment(key)}", query, to_bytes(value), fence=fence)
        return int(fields["revision"])

    async def delete(self, key: str, *, if_revision: int | None = None, fence: Lock | None = None) -> bool:
        """Deletes a key, and returns whether it existed."""
        fields = await self._write("DELETE", f"/kv/{segment(key)}", {"if_rev": if_revision}, fence=fence)
        return bool(fields["deleted"])

    async def delete_prefix(self, prefix: str, *, fence: Lock | None = None) -> int:
        """Deletes all keys with a prefix, which must not be empty, and returns their number."""
        return int((await self._write("DELETE", "/kv", {"prefix": prefix}, fence=fence))["deleted"])

    async def increment(self, key: str, by: int = 1, *, fence: Lock | None = None) -> int:
        """Adds to a number, and returns the sum. A missing key counts as 0."""
        fields = await self._write("POST", f"/kv/{segment(key)}", {"op": "incr", "by": by}, fence=fence)
        return int(fields["value"])

    async def items(self, prefix: str = "", *, stale: bool = False) -> AsyncGenerator[Item, None]:
        """Yields the keys with a prefix in order, as of one revision. Reads pages as they are needed."""
        query = {"prefix": prefix, "consistency": "stale" if stale else None}
        async for fields in self._transport.pages("/kv", query):
            yield Item._parse(fields)

    async def transaction(
        self,
        *,
        when: Sequence[txn.Guard] = (),
        then: Sequence[txn.Operation] = (),
        otherwise: Sequence[txn.Operation] = (),
        fence: Lock | None = None,
    ) -> txn.Outcome:
        """Atomically applies `then` if all guards hold, and `otherwise` if not."""
        body = {
            "if": [guard.fields for guard in when],
            "then": [{operation.name: operation.fields} for operation in then],
            "else": [{operation.name: operation.fields} for operation in otherwise],
        }
        return txn.Outcome._parse(await self._write("POST", "/txn", {}, to_json(body), fence=fence))

    # Watches

    def watch(
        self,
        prefix: str | None = None,
        *,
        key: str | None = None,
        from_revision: int | None = None,
        max_outage: float | None = None,
    ) -> AsyncGenerator[Change, None]:
        """Yields each change to a prefix or a key once, by default from the start of the iteration.

        Reconnects for `max_outage`, or indefinitely. A gap in the history is the error `compacted`.
        """
        stream = _watch.ChangeStream(self._transport, {"prefix": prefix, "key": key}, start=from_revision)
        return _watch.changes(stream, max_outage)

    def mirror(
        self, prefix: str, *, max_outage: float | None = None
    ) -> AsyncGenerator[dict[str, Item], None]:
        """Yields all keys with a prefix, now and after each revision that changes them.

        Reconnects for `max_outage`, or indefinitely. After a gap in the history, it reads all keys again.
        """
        stream = _watch.ChangeStream(self._transport, {"prefix": prefix}, snapshots=True)
        return _watch.states(stream, max_outage)

    # Leases, locks and elections

    def lease(self, ttl: float = 15) -> AbstractAsyncContextManager[Lease]:
        """Keeps a new lease alive during a block, and then revokes it. A loss raises `LostError`."""
        return hold_lease(self._transport, ttl, interrupt=self._cancels_on_loss)

    def lock(
        self,
        name: str,
        *,
        ttl: float = 15,
        wait: float = math.inf,
        shared: bool = False,
        owner: str | None = None,
    ) -> AbstractAsyncContextManager[Lock]:
        """Holds a lock during a block. Fails with `lock_held` after `wait`. A loss raises `LostError`."""
        query = {"owner": owner or _process_name(), "mode": "read" if shared else "write"}
        return hold_lock(
            self._transport, "lock", name, query, ttl=ttl, wait=wait, interrupt=self._cancels_on_loss
        )

    def campaign(
        self,
        name: str,
        candidate: str | None = None,
        *,
        value: str | None = None,
        ttl: float = 15,
        wait: float = math.inf,
    ) -> AbstractAsyncContextManager[Lock]:
        """Leads during a block. Fails with `election_lost` after `wait`. A loss raises `LostError`."""
        query = {"candidate": candidate or _process_name(), "value": value}
        return hold_lock(
            self._transport, "election", name, query, ttl=ttl, wait=wait, interrupt=self._cancels_on_loss
        )

    async def proclaim(self, leadership: Lock, value: str) -> None:
        """Changes the value that the leader publishes."""
        query: Query = {"token": leadership.token, "value": value}
        await self._write("POST", f"/elections/{segment(leadership.name)}/proclaim", query)

    async def leader(self, name: str) -> Leader | None:
        """Returns the leader of an election, if there is one."""
        fields = await self._find(Request("GET", f"/elections/{segment(name)}"), "no_leader_elected")
        leader = fields.get("leader")
        return Leader(leader["candidate"], leader.get("value", ""), leader["token"]) if leader else None

    # Services

    def register(
        self,
        service: str,
        address: str,
        port: int,
        *,
        instance_id: str | None = None,
        tags: str | Sequence[str] = (),
        meta: Mapping[str, str] | None = None,
        weight: int = 1,
        ttl: float = 15,
        deregister_after: float = 60,
    ) -> AbstractAsyncContextManager[None]:
        """Keeps an instance registered during a block. Its ID defaults to `address:port`.

        Without heartbeats, it is critical after `ttl`, and removed after a further `deregister_after`. It is
        then registered again. Failures are logged, and do not interrupt the block.
        """
        body = {
            "address": address,
            "port": port,
            "tags": _services.tag_list(tags),
            "meta": dict(meta or {}),
            "weights": {"passing": weight},
            "check": {"ttl_ms": milliseconds(ttl), "deregister_after_ms": milliseconds(deregister_after)},
        }
        path = f"/services/{segment(service)}/{segment(instance_id or f'{address}:{port}')}"
        return _services.registered(self._transport, path, to_json(body), ttl)

    async def discover(
        self, service: str, *, tags: str | Sequence[str] = (), include_critical: bool = False
    ) -> list[Instance]:
        """Returns the instances of a service that have all of these tags."""
        response = await self._transport.send(_services.lookup(service, tags, include_critical))
        return _services.instances(response.json)

    def follow(
        self,
        service: str,
        *,
        tags: str | Sequence[str] = (),
        include_critical: bool = False,
        max_outage: float | None = None,
    ) -> AsyncGenerator[list[Instance], None]:
        """Yields the result of `discover`, now and whenever it changes. Brief states may be skipped.

        Reconnects for `max_outage`, or indefinitely.
        """
        request = _services.lookup(service, tags, include_critical)
        return _services.follow(self._transport, request, max_outage)

    # Queues

    async def send(
        self,
        queue: str,
        body: str | bytes,
        *,
        priority: int | None = None,
        delay: float | None = None,
        ttl: float | None = None,
        dedupe: str | None = None,
        fence: Lock | None = None,
        traceparent: str | None = None,
    ) -> AddedID:
        """Adds a message to a queue, and returns its ID."""
        query: Query = {
            "priority": priority,
            "delay": duration(delay),
            "ttl": duration(ttl),
            "dedupe": dedupe,
        }
        request = Request("POST", f"/queues/{segment(queue)}", query, to_bytes(body), traceparent=traceparent)
        return AddedID._parse((await self._send_fenced(request, fence)).json)

    async def receive(
        self, queue: str, *, wait: float = 0, visibility: float | None = None
    ) -> Message | None:
        """Returns the next message, and hides it for `visibility`. Returns None if `wait` passes first."""
        path, query = f"/queues/{segment(queue)}/receive", {"visibility": duration(visibility)}
        for seconds in polls(wait):
            request = Request("POST", path, query, wait=seconds)
            fields = await self._find(request, "queue_not_found", "grant_ended")
            for item in fields.get("items", ()):
                return Message._parse(queue, item)
        return None

    async def ack(self, message: Message | TopicMessage | InboxMessage, *, fence: Lock | None = None) -> None:
        """Removes a message from its queue or inbox, or acknowledges a topic's messages up to this one."""
        query: Query
        if isinstance(message, InboxMessage):
            path = f"/inbox/{segment(message.to)}/ack"
            request = Request("POST", path, {"id": message.id}, is_idempotent=True)
            await self._participants.call(message.to, lambda: self._send_fenced(request, fence))
            return
        if isinstance(message, TopicMessage):
            path = _topics.subscriber_path(message.topic, message.subscriber)
            query = {"offset": message.offset, "generation": message._generation}
        else:
            path, query = f"/queues/{segment(message.queue)}", {"receipt": message.receipt}
        await self._write("POST", f"{path}/ack", query, fence=fence)

    async def nack(self, message: Message, *, delay: float | None = None) -> None:
        """Returns a received message to its queue."""
        query = {"receipt": message.receipt, "delay": duration(delay)}
        await self._write("POST", f"/queues/{segment(message.queue)}/nack", query)

    async def extend(self, message: Message, visibility: float) -> None:
        """Hides a received message for `visibility` from now."""
        query = {"receipt": message.receipt, "visibility": duration(visibility)}
        await self._write("POST", f"/queues/{segment(message.queue)}/extend", query)

    # Topics

    async def publish(
        self, topic: str, body: str | bytes, *, fence: Lock | None = None, traceparent: str | None = None
    ) -> int:
        """Adds a message to a topic, and returns its offset."""
        request = Request("POST", f"/topics/{segment(topic)}", {}, to_bytes(body), traceparent=traceparent)
        return int((await self._send_fenced(request, fence)).json["offset"])

    def subscribe(
        self,
        topic: str,
        subscriber: str,
        *,
        start: Literal["oldest", "next"] = "oldest",
        include_gaps: bool = False,
        max_outage: float | None = None,
    ) -> AsyncGenerator[TopicMessage, None]:
        """Yields each message after the subscriber's cursor once. Only acknowledgements move the cursor.

        The iteration creates a missing subscriber at `start`, and reconnects for `max_outage`, or
        indefinitely. If retention has removed unread messages, it raises `GapError`, or with `include_gaps`
        yields a message whose `is_gap` is true.
        """
        return _topics.messages(
            _topics.batches(self._transport, topic, subscriber, start, include_gaps, max_outage)
        )

    async def unsubscribe(self, topic: str, subscriber: str, *, fence: Lock | None = None) -> None:
        """Deletes a subscriber with its cursor."""
        await self._write("DELETE", _topics.subscriber_path(topic, subscriber), {}, fence=fence)

    async def request(
        self,
        topic: str,
        body: str | bytes,
        *,
        wait: float = 10,
        fence: Lock | None = None,
        traceparent: str | None = None,
    ) -> bytes | None:
        """Publishes a request, and returns the first reply. Returns None if `wait` passes first."""
        path = f"/topics/{segment(topic)}/request"
        request = Request("POST", path, {}, to_bytes(body), traceparent=traceparent)
        return await _topics.reply(self._transport, request, wait, lambda it: self._send_fenced(it, fence))

    async def reply(self, message: TopicMessage, body: str | bytes, *, fence: Lock | None = None) -> bool:
        """Replies to a request without acknowledging it. Returns False if it already had a reply."""
        path, query = f"/topics/{segment(message.topic)}/reply", {"offset": message.offset}
        return "duplicate" not in await self._write("POST", path, query, to_bytes(body), fence=fence)

    # Participants

    def participant(self, name: str, *, ttl: float = 15) -> AbstractAsyncContextManager[None]:
        """Keeps a participant registered during a block. It expires `ttl` later.

        Its inbox and state outlast the expiry. Failures are logged, and do not interrupt the block.
        """
        return self._participants.registered(name, ttl)

    async def participants(self) -> list[str]:
        """Returns the names of the registered participants, sorted."""
        return [fields["participant"] async for fields in self._transport.pages("/participants", {})]

    async def remove_participant(self, name: str) -> None:
        """Deletes a participant with its inbox and state."""
        await self._write("DELETE", _participants.path(name), {})

    async def send_message(
        self,
        to: str,
        body: str | bytes,
        *,
        sender: str | None = None,
        channel: str | None = None,
        ttl: float | None = None,
        traceparent: str | None = None,
    ) -> str:
        """Adds a message to a participant's inbox, and returns its ID. `sender` defaults to a node's name."""
        query = {"delivery": "logged", "from": sender, "channel": channel, "ttl": duration(ttl)}
        request = Request("POST", f"/messages/{segment(to)}", query, to_bytes(body), traceparent=traceparent)
        return str((await self._transport.send(request)).json["id"])

    async def send_messages(
        self,
        messages: Sequence[OutgoingMessage],
        *,
        sender: str | None = None,
        traceparent: str | None = None,
    ) -> list[str]:
        """Sends all of up to 1,000 messages or none, and returns their IDs."""
        if not messages:
            return []
        query, body = {"delivery": "logged", "from": sender}, to_json([each._fields for each in messages])
        request = Request("POST", "/messages", query, body, traceparent=traceparent)
        return [item["id"] for item in (await self._transport.send(request)).json["items"]]

    async def broadcast(
        self,
        body: str | bytes,
        *,
        sender: str | None = None,
        channel: str | None = None,
    ) -> str:
        """Adds a message to the inbox of every node, in the same order everywhere, and returns its ID."""
        query = {"abstraction": "atomic", "from": sender, "channel": channel}
        return str((await self._write("POST", "/broadcast", query, to_bytes(body)))["id"])

    async def read_inbox(
        self,
        name: str,
        *,
        wait: float = 0,
        limit: int = 10,
        channel: str | None = None,
        include_gaps: bool = False,
    ) -> list[InboxMessage]:
        """Returns the oldest messages, without acknowledging them. The list is empty if `wait` passes first.

        It ends before a gap, and a gap at its start raises `InboxGapError`, unless `include_gaps` is set.
        """
        return await self._participants.read(name, channel, limit, wait, include_gaps)

    def inbox(
        self,
        name: str,
        *,
        channel: str | None = None,
        include_gaps: bool = False,
        max_outage: float | None = None,
    ) -> AsyncGenerator[InboxMessage, None]:
        """Yields each message of an inbox once. Only `ack` and `step` remove it.

        The iteration waits while 1,000 messages are unacknowledged, and reconnects for `max_outage`, or
        indefinitely. If messages were lost, it raises `InboxGapError`, or with `include_gaps` yields a
        message whose `is_gap` is true.
        """
        return _topics.messages(self._participants.batches(name, channel, include_gaps, max_outage))

    async def state(self, name: str) -> Any:
        """Returns a participant's state, or None if it has none."""
        request = Request("GET", f"{_participants.path(name)}/state")
        return (await self._participants.call(name, lambda: self._transport.send(request))).json["state"]

    async def set_state(self, name: str, state: object, *, fence: Lock | None = None) -> None:
        """Replaces a participant's state with a JSON value."""
        path, body = f"{_participants.path(name)}/state", to_json(state)
        await self._participants.call(name, lambda: self._write("PUT", path, {}, body, fence=fence))

    async def step(
        self,
        name: str,
        *,
        take: Sequence[InboxMessage] = (),
        state: object = ...,
        send: Sequence[OutgoingMessage] = (),
        when: Sequence[txn.Guard] = (),
        then: Sequence[txn.Operation] = (),
        fence: Lock | None = None,
    ) -> txn.StepOutcome:
        """Atomically acknowledges `take`, replaces the state if one is given, sends, and applies `then`.

        Nothing changes if a message is no longer in the inbox (`message_not_found`) or a guard does not
        hold (`txn_failed`).
        """
        lists = {
            "take": [message.id for message in take],
            "send": [message._fields for message in send],
            "if": [guard.fields for guard in when],
            "then": [{operation.name: operation.fields} for operation in then],
        }
        members: JSONObject = {member: items for member, items in lists.items() if items}
        body = to_json(members if state is ... else members | {"state": state})
        path = f"{_participants.path(name)}/step"
        fields = await self._participants.call(name, lambda: self._write("POST", path, {}, body, fence=fence))
        return txn.StepOutcome._parse(fields)

    async def global_snapshot(self) -> GlobalSnapshot:
        """Reads all participants' states and unacknowledged messages at one point in time."""
        response = await self._transport.send(Request("POST", "/state/snapshot", is_idempotent=True))
        return GlobalSnapshot._parse(response.json)

    # Tasks

    async def add_task(
        self,
        kind: str,
        payload: object = None,
        *,
        priority: int | None = None,
        delay: float | None = None,
        after: list[str] | None = None,
        max_attempts: int | None = None,
        claim_timeout: float | None = None,
        time_limit: float | None = None,
        backoff: float | None = None,
        max_backoff: float | None = None,
        dedupe: str | None = None,
        fence: Lock | None = None,
        traceparent: str | None = None,
    ) -> AddedID:
        """Adds a task with a JSON payload, and returns its ID. The tasks in `after` must complete first."""
        body = without_none(
            kind=kind,
            payload=payload,
            priority=priority,
            delay_ms=milliseconds(delay),
            after=after,
            max_attempts=max_attempts,
            timeout_ms=milliseconds(claim_timeout),
            time_limit_ms=milliseconds(time_limit),
            backoff_ms=milliseconds(backoff),
            max_backoff_ms=milliseconds(max_backoff),
            dedupe=dedupe,
        )
        request = Request("POST", "/tasks", {}, to_json(body), traceparent=traceparent)
        return AddedID._parse((await self._send_fenced(request, fence)).json)

    async def task(self, task_id: str, *, wait: float = 0) -> Task:
        """Returns a task's state, after waiting up to `wait` for it to finish."""
        for seconds in polls(wait):
            response = await self._transport.send(Request("GET", f"/tasks/{segment(task_id)}", wait=seconds))
            if (task := Task._parse(response.json)).finished:
                break
        return task

    async def cancel_task(self, task_id: str, *, fence: Lock | None = None) -> None:
        """Cancels a task. Its worker finds out with its next heartbeat."""
        await self._write("DELETE", f"/tasks/{segment(task_id)}", {}, fence=fence)

    async def cancel_tasks(
        self,
        kind: str | None = None,
        *,
        state: str | None = None,
        all: bool = False,
        fence: Lock | None = None,
    ) -> int:
        """Cancels the unfinished tasks of a kind, in a state, or `all`, and returns their number."""
        query: Query = {"kind": kind, "state": state, "all": all}
        count = 0
        while True:
            page = await self._write("POST", "/tasks/cancel", query, fence=fence)
            count += int(page["cancelled"])
            if "next" not in page:
                return count
            query = {**query, "cursor": page["next"]}

    async def work(
        self,
        kinds: str | Sequence[str],
        handler: Handler,
        *,
        name: str | None = None,
        concurrency: int = 1,
        grace: float = DEFAULT_GRACE,
    ) -> None:
        """Runs `handler` for each task until this call is cancelled.

        The handler returns bytes or a JSON value. An exception fails the attempt, and `FinalError` the task.
        The handler is cancelled if its claim is lost, or `grace` after this call, which releases its task.
        After SIGTERM, the worker stops in the same way and raises `SystemExit`.
        """
        await self._worker(kinds, handler, name).run(concurrency, grace)
        await _sigterm.unwind_loop()

    def _worker(self, kinds: str | Sequence[str], handler: Handler, name: str | None) -> Worker:
        kinds = [kinds] if isinstance(kinds, str) else kinds
        return Worker(self._transport, name or _process_name(), kinds, handler)

    # Schedules

    async def set_schedule(
        self,
        name: str,
        cron: str,
        kind: str,
        payload: object = None,
        *,
        time_zone: str | None = None,
        skip_overlap: bool = False,
        priority: int | None = None,
        max_attempts: int | None = None,
        claim_timeout: float | None = None,
        time_limit: float | None = None,
        backoff: float | None = None,
        max_backoff: float | None = None,
        fence: Lock | None = None,
    ) -> Schedule:
        """Creates or updates a schedule. With `skip_overlap`, it adds no task beside an unfinished one."""
        task = without_none(
            kind=kind,
            payload=payload,
            priority=priority,
            max_attempts=max_attempts,
            timeout_ms=milliseconds(claim_timeout),
            time_limit_ms=milliseconds(time_limit),
            backoff_ms=milliseconds(backoff),
            max_backoff_ms=milliseconds(max_backoff),
        )
        overlap = "skip" if skip_overlap else "allow"
        body = to_json(without_none(cron=cron, task=task, time_zone=time_zone, overlap=overlap))
        return Schedule._parse(await self._write("PUT", f"/schedules/{segment(name)}", {}, body, fence=fence))

    async def schedule(self, name: str) -> Schedule | None:
        """Reads a schedule. Returns None if it does not exist."""
        fields = await self._find(Request("GET", f"/schedules/{segment(name)}"), "schedule_not_found")
        return Schedule._parse(fields) if fields else None

    async def schedules(self) -> list[Schedule]:
        """Returns all schedules, sorted by name."""
        return [Schedule._parse(fields) async for fields in self._transport.pages("/schedules", {})]

    async def pause_schedule(self, name: str, *, fence: Lock | None = None) -> None:
        """Stops a schedule from adding tasks."""
        await self._write("POST", f"/schedules/{segment(name)}/pause", {}, fence=fence)

    async def resume_schedule(self, name: str, *, fence: Lock | None = None) -> None:
        """Ends a pause. The runs that were due meanwhile are omitted."""
        await self._write("POST", f"/schedules/{segment(name)}/resume", {}, fence=fence)

    async def trigger_schedule(self, name: str, *, fence: Lock | None = None) -> AddedID:
        """Adds a schedule's task now. With `skip_overlap`, an unfinished one is returned as a duplicate."""
        fields = await self._write("POST", f"/schedules/{segment(name)}/trigger", {}, fence=fence)
        return AddedID._parse(fields)

    async def delete_schedule(self, name: str, *, fence: Lock | None = None) -> None:
        """Deletes a schedule, and keeps the tasks that it has added."""
        await self._write("DELETE", f"/schedules/{segment(name)}", {}, fence=fence)

    # Namespaces

    async def create_namespace(
        self, name: str, *, replicas: int | None = None, shards: int | None = None, depth: int | None = None
    ) -> None:
        """Creates a namespace. To use it, create a client with `namespace`."""
        body = to_json(without_none(replicas=replicas, shards=shards, depth=depth))
        await self._write("PUT", f"/ns/{segment(name)}", {}, body)

    async def delete_namespace(self, name: str) -> None:
        """Deletes a namespace with all its data."""
        await self._write("DELETE", f"/ns/{segment(name)}", {"confirm": name})

    async def namespaces(self) -> list[str]:
        """Returns the names of the namespaces."""
        return [fields["name"] async for fields in self._transport.pages("/ns", {})]

    async def _find(self, request: Request, *absent_codes: str) -> JSONObject:
        try:
            return (await self._transport.send(request)).json
        except APIError as error:
            if error.code not in absent_codes:
                raise
            return {}

    async def _write(
        self, method: str, path: str, query: Query, body: bytes | None = None, *, fence: Lock | None = None
    ) -> JSONObject:
        return (await self._send_fenced(Request(method, path, query, body), fence)).json

    async def _send_fenced(self, request: Request, fence: Lock | None) -> Response:
        if fence is not None:
            fence.check()
            request = replace(request, query={**request.query, "fence": fence._fence})
        try:
            return await self._transport.send(request)
        except APIError as error:
            if fence is not None and error.code == "fence_stale":
                fence._end(str(error))
                fence.check()
            raise


def _process_name() -> str:
    return f"{socket.gethostname()[:48]}-{os.getpid()}"
