"""Task workers."""

import os
import time
from typing import Any

from harness import Context, scenario
from nodes import eventually, same
from proxy import Proxy


def add(test: Context, sleep_ms: int, *, fail: bool = False, **options: int) -> str:
    body = {"kind": "nap", "payload": {"sleep_ms": sleep_ms, "fail": fail}} | options
    return str(test.cluster.call("POST", "/tasks", body)["id"])


def reaches(test: Context, task: str, state: str) -> Any:
    eventually(f"{task} to be {state}", lambda: test.cluster.call("GET", f"/tasks/{task}")["state"] == state)
    return test.cluster.call("GET", f"/tasks/{task}")


@scenario(quick=True)
def worker_completes_fails_and_releases(test: Context) -> None:
    client = test.driver()
    worker = client.start("work", kind="nap", worker="w")
    reaches(test, add(test, 0, fail=True, max_attempts=1), "failed")
    task = client.call("add_task", kind="nap", payload={"sleep_ms": 0, "fail": False})["task"]
    same(reaches(test, task, "completed")["result"], "1")
    task = add(test, 600000, timeout_ms=600000)
    same(worker.first(3)[2], {"started": task})
    worker.stop()
    same(reaches(test, task, "ready")["attempts"], 0)
    test.cluster.call("DELETE", f"/tasks/{task}")


@scenario(quick=True)
def worker_is_listed_and_obeys_time_limits(test: Context) -> None:
    def names() -> list[str]:
        return [item["worker"] for item in test.cluster.call("GET", "/workers")["items"]]

    task = add(test, 600000, max_attempts=1, timeout_ms=600000, time_limit_ms=1500)
    worker = test.driver().start("work", kind="nap", worker="limited")
    eventually("the worker to be listed", lambda: "limited" in names())
    same(worker.first(2), [{"started": task}, {"cancelled": task}])
    same(reaches(test, task, "failed")["reason"], "the attempt exceeded its time limit of 1500 ms")
    reaches(test, add(test, 0), "completed")
    worker.stop()
    eventually("the worker to leave the list", lambda: "limited" not in names())


@scenario()
def graceful_restarts_run_each_task_once(test: Context) -> None:
    client = test.driver()
    count = int(os.environ.get("RESTART_TASKS", "300"))
    tasks = [add(test, number % 3 * 10, max_attempts=1, timeout_ms=600000) for number in range(count)]
    events: list[dict[str, str]] = []
    restarts = 0
    while len(events) < len(tasks):
        worker = client.start("work", kind="nap", worker="w")
        worker.first(min(1 + count // 150, count - len(events)))
        worker.stop()
        restarts += 1
        events += client.events[worker.id]
    print(f"{restarts} restarts, {count} tasks")
    same(sorted(event.get("started", "cancelled") for event in events), sorted(tasks))
    same({reaches(test, task, "completed")["attempts"] for task in tasks}, {1})


@scenario()
def large_result_fails_its_task(test: Context) -> None:
    test.driver().start("work", kind="nap", worker="w")
    body = {"kind": "nap", "payload": {"sleep_ms": 0, "fail": False, "large": 1}}
    task = test.cluster.call("POST", "/tasks", body | {"max_attempts": 1, "timeout_ms": 600000})["id"]
    reaches(test, task, "failed")
    reaches(test, add(test, 0), "completed")


@scenario()
def bad_tasks_harm_only_themselves(test: Context) -> None:
    """Of 2,000 tasks, 1 % crash the worker, hang, or return too much."""

    def is_done() -> bool:
        return not any(tasks_in(state) for state in ("waiting", "ready", "claimed"))

    def tasks_in(state: str) -> Any:
        return test.cluster.call("GET", f"/tasks?kind=mixed&state={state}")["items"]

    good = {"kind": "mixed", "payload": {"sleep_ms": 20, "fail": False}, "timeout_ms": 5000}
    crashing = good | {"payload": {"sleep_ms": 600000, "fail": False}}
    bad = [crashing, crashing | {"time_limit_ms": 500}, good | {"payload": {"sleep_ms": 0, "fail": False, "large": 1}}]
    batches = [{"tasks": [bad[number % 3]] + [good] * 99} for number in range(20)]
    bad_ids = [test.cluster.call("POST", "/tasks", batch)["tasks"][0]["id"] for batch in batches]
    crashes = [{"started": task} for task in bad_ids[::3]]
    deadline = time.monotonic() + 300
    restarts = 0
    while not is_done():
        client = test.driver()
        worker = client.start("work", kind="mixed", worker=f"w{restarts}", slots=8)
        while not any(event in crashes for event in worker.events()) and not is_done():
            assert time.monotonic() < deadline, "the tasks have not finished"
            time.sleep(0.05)
        client.kill()
        restarts += 1
    failed = tasks_in("failed")
    print(f"{restarts} restarts; causes: {sorted({task['cause'] for task in failed})}")
    same([task["id"] for task in failed], bad_ids)


@scenario()
def isolated_attempt_counts_only_once_it_has_started(test: Context) -> None:
    task = add(test, 600000, max_attempts=2, timeout_ms=4000)
    test.cluster.call("POST", "/tasks/claim?worker=lost")
    other = add(test, 600000, priority=1, timeout_ms=600000)
    with Proxy(test.cluster, [], blocked="/release") as proxy:
        busy = test.driver(endpoints=proxy.url)
        same(busy.start("work", kind="nap", worker="busy", slots=2).first(1), [{"started": other}])
        eventually("the busy worker to release the task", lambda: proxy.has_blocked)
        busy.kill()
    same(reaches(test, task, "ready")["attempts"], 1)
    idle = test.driver()
    same(idle.start("work", kind="nap", worker="idle").first(1), [{"started": task}])
    idle.kill()
    same(reaches(test, task, "failed")["attempts"], 2)


@scenario()
def isolated_task_waits_for_its_first_heartbeat(test: Context) -> None:
    task = add(test, 0, max_attempts=2, timeout_ms=4000)
    test.cluster.call("POST", "/tasks/claim?worker=lost")
    with Proxy(test.cluster, [], blocked="/heartbeat") as proxy:
        worker = test.driver(endpoints=proxy.url).start("work", kind="nap", worker="w")
        eventually("a heartbeat", lambda: proxy.has_blocked)
        time.sleep(5)
        same(worker.events(), [])
        proxy.blocked = None
        same(reaches(test, task, "completed")["attempts"], 2)


@scenario()
def task_may_arrive_later_in_a_poll_than_its_timeout(test: Context) -> None:
    test.driver().start("work", kind="nap", worker="w")
    reaches(test, add(test, 0), "completed")
    time.sleep(2.3)
    reaches(test, add(test, 0, max_attempts=1, timeout_ms=2000), "completed")


@scenario()
def cancelled_task_interrupts_its_handler(test: Context) -> None:
    worker = test.driver().start("work", kind="nap", worker="w")
    task = add(test, 600000, timeout_ms=5000)
    worker.first(1)
    test.cluster.call("DELETE", f"/tasks/{task}")
    same(worker.first(2), [{"started": task}, {"cancelled": task}])
    reaches(test, add(test, 0), "completed")


@scenario()
def heartbeats_survive_node_failures(test: Context) -> None:
    for fault in test.cluster.faults:
        task = add(test, 11000, timeout_ms=8000)
        leader, worker = test.cluster.leader(), test.driver().start("work", kind="nap", worker="w")
        worker.first(1)
        with fault(leader):
            same(reaches(test, task, "completed")["attempts"], 1)
            same(worker.events(), [{"started": task}])
            worker.stop()


@scenario()
def paused_worker_loses_its_task(test: Context) -> None:
    client = test.driver()
    worker, task = client.start("work", kind="nap", worker="w"), add(test, 600000, timeout_ms=3000)
    worker.first(1)
    with client.paused():
        same(test.driver().start("work", kind="nap", worker="other").first(1), [{"started": task}])
    same(worker.first(2)[1], {"cancelled": task})
    same(reaches(test, add(test, 0), "completed")["attempts"], 1)
    same(test.cluster.call("GET", f"/tasks/{task}")["worker"], "other")
