"""Topics: subscriptions, gaps and requests."""

import time

from harness import Context, scenario
from nodes import NODES, eventually, same
from programs import encoded
from proxy import Proxy

BINARY = bytes(range(256))


def wait_for_messages(test: Context, topic: str, count: int) -> None:
    def has_them() -> bool:
        return bool((test.cluster.call("GET", f"/topics/{topic}") or {}).get("messages") == count)

    eventually(f"{count} messages in {topic}", has_them)


@scenario(quick=True)
def subscription_starts_after_its_acknowledgements(test: Context) -> None:
    client, names = test.driver(), {"topic": "a/../ü ?", "subscriber": "b/%2F"}

    def publish(body: bytes) -> dict[str, object]:
        offset = client.call("publish", topic=names["topic"], body=body)["offset"]
        return {"offset": offset, "body": encoded(body)}

    messages = [publish(BINARY), publish(b"")]
    for ack in (False, True):
        subscription = client.start("subscribe", **names, ack=ack)
        same(subscription.first(2), messages)
        subscription.stop()
    subscription = client.start("subscribe", **names, ack=True)
    same([publish(b"third")], subscription.first(1))
    subscription.stop()


@scenario(quick=True)
def gap_ends_a_subscription(test: Context) -> None:
    cluster = test.cluster
    cluster.call("PUT", "/topics/small", {"max_bytes": 1024})
    cluster.call("PUT", "/topics/small/subscribers/slow")
    for _ in range(3):
        cluster.call("POST", "/topics/small", "x" * 600)
    client = test.driver()
    subscription = client.start("subscribe", topic="small", subscriber="slow", ack=True)
    subscription.fails("gap")
    same(client.events[subscription.id], [])


@scenario(quick=True)
def request_with_a_lost_response_is_published_once(test: Context) -> None:
    test.driver().start("subscribe", topic="echo", subscriber="server", ack=True)
    with Proxy(test.cluster, ["drop"]) as proxy:
        client = test.driver(endpoints=proxy.url)
        same(client.call("request", topic="echo", body=BINARY, wait_ms=30000)["reply"], encoded(BINARY))
        same(proxy.faults, [])
    same(test.cluster.call("GET", "/topics/echo")["messages"], 1)


@scenario()
def subscription_misses_and_repeats_nothing(test: Context) -> None:
    """Nothing is acknowledged, so a client that resumed from the cursor would repeat messages."""
    cluster = test.cluster
    for fault in cluster.faults:
        topic, leader, client = fault.__name__, cluster.leader(), test.driver()
        offsets = [client.call("publish", topic=topic, body=b"")["offset"]]
        subscription = client.start("subscribe", topic=topic, subscriber="s", ack=False)
        subscription.first(1)
        with fault(leader):
            offsets += [client.call("publish", topic=topic, body=b"")["offset"] for _ in range(20)]
            same([event["offset"] for event in subscription.first(21)], offsets)
        same(len(subscription.events()), 21)


@scenario()
def request_fails_over_and_is_published_once(test: Context) -> None:
    cluster = test.cluster
    for fault in cluster.faults:
        topic, leader, client = fault.__name__, cluster.leader(), test.driver()
        request = client.start("request", topic=topic, body=b"ping", wait_ms=50000)
        wait_for_messages(test, topic, 1)
        time.sleep(4)  # The first poll ends without a reply.
        with fault(leader):
            client.start("subscribe", topic=topic, subscriber="server", ack=True)
            same(request.result()["reply"], encoded(b"ping"))
        same(cluster.call("GET", f"/topics/{topic}")["messages"], 1)


@scenario()
def outage_ends_neither_a_subscription_nor_a_published_request(test: Context) -> None:
    cluster, client = test.cluster, test.driver(timeout="2s")
    cluster.call("POST", "/topics/t", 1)
    subscription = client.start("subscribe", topic="t", subscriber="s", ack=False)
    subscription.first(1)
    request = client.start("request", topic="unread", body=b"", wait_ms=20000)
    wait_for_messages(test, "unread", 1)
    time.sleep(4)  # The first poll confirms that the request is published.
    cluster.kill(*NODES)
    same(request.result().get("reply"), None)
    cluster.start(*NODES)
    cluster.call("POST", "/topics/t", 2)
    same([event["body"] for event in subscription.first(2)], [encoded(b"1"), encoded(b"2")])
