"""Participants: registrations, inboxes, gaps and steps."""

import time
from typing import Any

from harness import Context, scenario
from nodes import NODES, eventually, same
from programs import Call, Driver, encoded
from proxy import Proxy


def participate(client: Driver, name: str, ttl_ms: int = 60000, **fields: object) -> Call:
    participant = client.start("participate", name=name, ttl_ms=ttl_ms, **fields)
    participant.first(1)
    return participant


def received(participant: Call, count: int) -> list[Any]:
    return participant.first(1 + count)[1:]


def send(client: Driver, to: str, *texts: str) -> list[dict[str, str]]:
    """Returns the events that the recipient must emit."""
    ids = client.call("send_messages", to=to, texts=texts)["ids"]
    return [{"message": each, "body": encoded(text.encode())} for each, text in zip(ids, texts, strict=True)]


def wait_for_expiry(test: Context, name: str) -> None:
    eventually(f"the expiry of {name}", lambda: test.cluster.call("GET", f"/participants/{name}") is None)


@scenario(quick=True)
def inbox_keeps_unacknowledged_messages(test: Context) -> None:
    client, name = test.driver(), "a/../ü ?"
    participant = participate(client, name, ack=False)
    messages = send(client, name, "first", "")
    received(participant, 2)
    messages += send(client, name, "third")
    same(received(participant, 3), messages)
    participant.stop()
    participant = participate(client, name, ack=True)
    same(received(participant, 3), messages)
    participant.stop()
    participant = participate(client, name, ack=True)
    same(send(client, name, "fourth"), received(participant, 1))
    participant.stop()


@scenario(quick=True)
def gap_ends_an_inbox_iteration(test: Context) -> None:
    client = test.driver()
    test.cluster.create_inbox_gap("moved")
    send(client, "moved", "kept")
    participant = client.start("participate", name="moved", ttl_ms=60000, ack=True)
    participant.fails("gap")
    same(client.events[participant.id], [{}])


@scenario(quick=True)
def batch_and_step_with_lost_responses_are_applied_once(test: Context) -> None:
    cluster = test.cluster
    for name in ("relay", "sink"):
        cluster.call("PUT", f"/participants/{name}?ttl=1m")
    with Proxy(cluster, ["drop"]) as proxy:
        client = test.driver(endpoints=proxy.url)
        messages = send(client, "relay", "a", "b")
        same(proxy.faults, [])
        # The registration, the state and the inbox precede the first step.
        proxy.faults += [None, None, None, "drop"]
        same(received(participate(client, "relay", forward="sink"), 2), messages)
        same(proxy.faults, [])
    same([item["body"] for item in cluster.call("GET", "/inbox/sink")["items"]], ["a", "b"])
    same(cluster.call("GET", "/kv/steps/relay"), 2)


@scenario()
def participant_outlives_its_ttl_and_keeps_its_state_after_an_expiry(test: Context) -> None:
    cluster, client = test.cluster, test.driver()
    cluster.call("PUT", "/participants/sink?ttl=5m")
    participant = participate(client, "p", ttl_ms=2000, forward="sink")
    lease = cluster.call("GET", "/participants/p")["lease"]
    time.sleep(5)
    same(cluster.call("GET", "/participants/p")["lease"], lease)
    same(send(client, "p", "1"), received(participant, 1))
    with client.paused():
        wait_for_expiry(test, "p")
    eventually("the registration", lambda: cluster.call("GET", "/participants/p"))
    same(send(client, "p", "2"), received(participant, 2)[1:])
    participant.stop()
    wait_for_expiry(test, "p")
    participant = participate(client, "p", forward="sink")
    same(send(client, "p", "3"), received(participant, 1))
    same(cluster.call("GET", "/participants/p/state")["state"], 3)


@scenario()
def inbox_is_found_at_its_home_node(test: Context) -> None:
    """The other nodes redirect while a participant gets messages that are not logged."""
    cluster = test.cluster
    cluster.call("PUT", "/participants/p?ttl=5m")
    for node in NODES:
        cluster.call("POST", "/messages/p?delivery=reliable&wait=ack&timeout=100ms", node)
        participant = participate(test.driver(endpoints=cluster.endpoints(node)), "p", ack=True)
        same(received(participant, 1)[0]["body"], encoded(b"%d" % node))
        participant.stop()


@scenario()
def steps_miss_and_repeat_nothing(test: Context) -> None:
    cluster = test.cluster
    cluster.call("PUT", "/ns/orders", {})
    for prefix, settings in (("", {}), ("/ns/orders", {"ns": "orders"})):
        for fault in cluster.faults:
            relay, leader, client = fault.__name__, cluster.leader(), test.driver(**settings)
            sink = participate(client, f"{relay}-sink", ack=False)
            participate(client, relay, forward=f"{relay}-sink")
            messages = send(client, relay, *map(str, range(50)))
            with fault(leader):
                messages += send(client, relay, *map(str, range(50, 70)))
                same([each["body"] for each in received(sink, 70)], [each["body"] for each in messages])
            same(len(sink.events()), 71)
            same(cluster.call("GET", f"{prefix}/participants/{relay}/state")["state"], 70)
            same(cluster.call("GET", f"{prefix}/kv/steps/{relay}"), 70)
            client.kill()


@scenario()
def inbox_iteration_outlasts_an_outage(test: Context) -> None:
    cluster, client = test.cluster, test.driver(timeout="2s")
    participant = participate(client, "p", ack=False)
    messages = send(client, "p", "before")
    received(participant, 1)
    cluster.kill(*NODES)
    time.sleep(9)  # Longer than one poll's deadline.
    cluster.start(*NODES)
    messages += send(test.driver(), "p", "after")
    same(received(participant, 2), messages)
