"""Single requests: encoding, paging, failover, retries and credentials."""

import time
from urllib.parse import quote

from harness import Context, scenario
from nodes import NODES, same
from programs import encoded
from proxy import Proxy

BINARY = bytes(range(256))


@scenario(quick=True)
def keys_transactions_and_queues(test: Context) -> None:
    client = test.driver()
    for key in ("k/plain", "k/a/../b", "k//x/", "k/ü ?#%2F+&=", ".."):
        revision = client.call("put", key=key, value=BINARY)["revision"]
        item = client.call("get", key=key)
        same((item["value"], item["revision"]), (encoded(BINARY), revision))
        same(client.call("list", prefix=key)["keys"], [key])
    client.call("put", key="..", value=b"", if_revision=revision)
    client.start("put", key="..", value=b"late", if_revision=revision).fails("precondition_failed")
    same(client.call("get", key="..")["value"], "")
    client.call("delete", key="..")
    same(client.call("get", key="..").get("value"), None)

    same(client.call("swap", key="k/plain", old=BINARY, new=b"1")["succeeded"], True)
    same(client.call("swap", key="k/plain", old=BINARY, new=b"2")["succeeded"], False)
    same(test.cluster.call("GET", "/kv/k/plain"), 1)

    receiver = client.start("receive", queue="mail", wait_ms=30000)
    client.call("send", queue="mail", body=BINARY)
    same(receiver.result()["body"], encoded(BINARY))
    same(client.call("receive", queue="mail", wait_ms=0).get("body"), None)
    same(test.cluster.call("GET", "/queues/mail")["in_flight"], 0)


@scenario(quick=True)
def keys_are_encoded(test: Context) -> None:
    client = test.driver()
    for key in ("e/a/../b", "e//x/", "e/ü ?#%2F+&="):
        revision = client.call("put", key=key, value=BINARY)["revision"]
        item = client.call("get", key=key)
        same((item["value"], item["revision"]), (encoded(BINARY), revision))
        client.call("put", key=key, value=b"1")
        same(test.cluster.call("GET", f"/kv/{quote(key)}"), 1)
        client.call("delete", key=key)
        same(client.call("get", key=key).get("value"), None)


@scenario()
def lists_have_all_pages(test: Context) -> None:
    keys = [f"page/{number:05}" for number in range(10100)]
    test.cluster.fill(keys)
    same(test.driver().call("list", prefix="page/")["keys"], keys)


@scenario(quick=True)
def lost_response_is_applied_once(test: Context) -> None:
    with Proxy(test.cluster, ["drop", "drop"]) as proxy:
        same(test.driver(endpoints=proxy.url).call("increment", key="once")["number"], 1)
        same(proxy.faults, [])
    same(test.cluster.call("GET", "/kv/once"), 1)


@scenario()
def error_of_a_proxy_is_an_unknown_outcome(test: Context) -> None:
    with Proxy(test.cluster, ["mask"] * 1000) as proxy:
        client = test.driver(endpoints=proxy.url, timeout="2s")
        client.start("increment", key="masked").fails("outcome_unknown")
    same(test.cluster.call("GET", "/kv/masked"), 1)


@scenario()
def retry_after_is_honoured(test: Context) -> None:
    with Proxy(test.cluster, ["throttle"]) as proxy:
        same(test.driver(endpoints=proxy.url).call("increment", key="n")["number"], 1)
        assert proxy.arrivals[1] - proxy.arrivals[0] >= 1, proxy.arrivals


@scenario()
def deadline_reports_whether_a_write_may_have_been_applied(test: Context) -> None:
    with Proxy(test.cluster, ["drop"] * 1000) as proxy:
        client = test.driver(endpoints=proxy.url, timeout="2s")
        client.start("increment", key="n").fails("outcome_unknown")
        client.start("get", key="n").fails("unavailable")
        assert len(proxy.arrivals) < 200, "the retries have no backoff"
    same(test.cluster.call("GET", "/kv/n"), 1)
    started = time.monotonic()
    client.start("increment", key="n").fails("unavailable")
    assert time.monotonic() - started < 6, "the call outlasted its deadline"


@scenario()
def writes_fail_over_and_apply_once(test: Context) -> None:
    cluster, numbers = test.cluster, []
    for fault in cluster.faults:
        leader, client = cluster.leader(), test.driver()
        client.call("get", key="n")
        calls = [client.start("increment", key="n") for _ in range(10)]
        with fault(leader):
            calls += [client.start("increment", key="n") for _ in range(10)]
            numbers += [call.result()["number"] for call in calls]
    same(sorted(numbers), list(range(1, 61)))
    same(cluster.call("GET", "/kv/n"), 60)


@scenario()
def write_waits_for_a_restarting_cluster(test: Context) -> None:
    client = test.driver()
    client.call("increment", key="n")
    test.cluster.kill(*NODES)
    call = client.start("increment", key="n")
    test.cluster.start(*NODES)
    same(call.result()["number"], 2)


@scenario()
def namespaces_are_separate(test: Context) -> None:
    test.cluster.call("PUT", "/ns/orders")
    test.driver(ns="orders").call("put", key="a", value=b"1")
    same(test.cluster.call("GET", "/ns/orders/kv/a"), 1)
    same(test.cluster.call("GET", "/kv/a"), None)
    test.driver(ns="typo").start("get", key="a").fails("namespace_not_found")


@scenario(tls=True)
def wrong_credentials_are_errors(test: Context) -> None:
    cluster, file = test.cluster, test.cluster.directory / "token"
    cluster.enable_authentication("read,write=kv:app/*")
    file.write_text(cluster.create_token()["token"])
    test.driver(token_file=str(file), timeout="2s").start("increment", key="app/n").fails("unavailable")
    test.driver(ca=str(cluster.ca)).start("increment", key="app/n").fails("unauthenticated")
    client = test.driver(ca=str(cluster.ca), token_file=str(file))
    client.start("lock", name="a", ttl_ms=10000).fails("permission_denied")
    client.start("mirror", prefix="other/").fails("permission_denied")
    client.start("work", kind="nap", worker="w").fails("permission_denied")
    same(client.call("increment", key="app/n")["number"], 1)


@scenario(tls=True)
def tls_and_token_rotation(test: Context) -> None:
    cluster, file = test.cluster, test.cluster.directory / "token"
    cluster.enable_authentication("write,watch=kv:app/*", "acquire=locks:app")
    old, new = cluster.create_token(), cluster.create_token()
    file.write_text(old["token"] + "\n")
    test.driver(token_file=str(file), timeout="2s").start("get", key="app/a").fails("unavailable")
    test.driver(ca=str(cluster.ca)).start("get", key="app/a").fails("unauthenticated")
    client = test.driver(ca=str(cluster.ca), token_file=str(file))
    client.start("put", key="other", value=b"1").fails("permission_denied")
    mirror, lock = client.start("mirror", prefix="app/"), client.start("lock", name="app", ttl_ms=10000)
    mirror.first(1)
    lock.first(1)

    cluster.call("DELETE", f"/auth/tokens/{old['id']}")
    write = client.start("put", key="app/a", value=b"1", under=lock.id)
    time.sleep(0.5)  # The gap of a rotation that revokes first.
    file.write_text(f"\ufeff{new['token']}\r\n", encoding="utf-8")
    write.result()
    mirror.shows({"app/a": b"1"})
    lock.stop()
    same(cluster.call("GET", "/locks/app")["held"], False)

    cluster.call("DELETE", f"/auth/tokens/{new['id']}")
    mirror.fails("unauthenticated")
