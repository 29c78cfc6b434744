"""The manual's examples, with TLS and minimal permissions, while the Raft leader fails under them."""

from collections import Counter
from collections.abc import Callable

from harness import Context, scenario
from nodes import eventually, same


def credentials(test: Context, *grants: str) -> dict[str, str]:
    test.cluster.enable_authentication(*grants)
    file = test.cluster.directory / "token"
    file.write_text(test.cluster.create_token()["token"])
    return {"ca": str(test.cluster.ca), "token_file": str(file)}


def under_faults(test: Context, load: Callable[[], None], settle: Callable[[], None]) -> None:
    """Fails the node that the programs use, after making it the leader. `settle` waits for their progress."""
    cluster, first = test.cluster, test.cluster.leader()
    for step, fault in enumerate(cluster.faults):
        node = (first + step) % len(cluster.urls)
        cluster.transfer_leadership(node)
        load()
        with fault(node):
            load()
            settle()


@scenario(needs="leader", tls=True)
def example_has_one_acting_leader(test: Context) -> None:
    settings = credentials(test, "acquire=elections:scheduler", "write=kv:scheduler/*")
    programs = {name: test.example("leader", name, **settings) for name in "abc"}

    def writes() -> list[tuple[int, str]]:
        history = test.cluster.call("GET", "/kv/scheduler/heartbeat?history&limit=1000") or {"items": []}
        return [(int(token), name) for name, token in (item["value"].split() for item in history["items"])]

    def settle() -> None:
        count = len(writes())
        eventually("more heartbeats", lambda: len(writes()) >= count + 3)

    settle()
    under_faults(test, lambda: None, settle)
    killed = writes()[-1][1]
    programs.pop(killed).kill()
    eventually("a successor of the killed leader", lambda: writes()[-1][1] != killed)
    paused = writes()[-1][1]
    losses = len(programs[paused].printed("lost"))
    with programs[paused].paused():
        eventually("a successor of the paused leader", lambda: writes()[-1][1] != paused)
    eventually("the paused leader to notice", lambda: len(programs[paused].printed("lost")) > losses)
    settle()
    programs.pop(next(name for name in programs if name != paused)).kill()
    eventually("the paused leader to be elected again", lambda: writes()[-1][1] == paused)
    history = writes()
    same(history, sorted(history))  # No write follows one with a greater token.
    same(len(set(history)), len(dict(history)))  # Each token has one writer.
    eventually("its announcement", lambda: str(history[-1][0]) in programs[paused].printed("leading"))


@scenario(needs="config", tls=True)
def example_misses_no_configuration(test: Context) -> None:
    test.cluster.call("PUT", "/kv/config/b", 0)
    program = test.example("config", **credentials(test, "watch=kv:config/*"))
    expected = ["config/b=0"]

    def load() -> None:
        for _ in range(10):
            test.cluster.call("PUT", "/kv/config/a", len(expected))
            expected.append(f"config/a={len(expected)} config/b=0")
        test.cluster.call("DELETE", "/kv/config/a")
        expected.append("config/b=0")

    def settle() -> None:
        eventually("all configurations", lambda: len(program.printed("config")) >= len(expected))
        same(program.printed("config"), expected)

    settle()
    under_faults(test, load, settle)


@scenario(needs="worker", tls=True)
def example_completes_each_task_once(test: Context) -> None:
    cluster, settings = test.cluster, credentials(test, "acquire=tasks:square")
    programs = [test.example("worker", name, **settings) for name in "ab"]
    tasks: list[str] = []

    def load() -> None:
        batch = [{"kind": "square", "payload": len(tasks) + index} for index in range(20)]
        tasks.extend(task["id"] for task in cluster.call("POST", "/tasks", {"tasks": batch})["tasks"])

    def settle() -> None:
        path = "/tasks?state=completed&limit=1000"
        eventually("all results", lambda: len(cluster.call("GET", path)["items"]) == len(tasks))

    load()
    settle()
    under_faults(test, load, settle)
    results = [cluster.call("GET", f"/tasks/{task}")["result"] for task in tasks]
    same(results, [str(number**2) for number in range(len(tasks))])
    same(Counter(task for program in programs for task in program.printed("working")), Counter(tasks))


@scenario(needs="worker")
def worker_example_stops_cleanly(test: Context) -> None:
    task = {"kind": "square", "payload": 2, "max_attempts": 1}
    test.cluster.call("POST", "/tasks", {"tasks": [task] * 1000})
    worker = test.example("worker", "w")
    eventually("a task to start", lambda: worker.printed("working"))
    worker.terminate()
    (counts,) = test.cluster.call("GET", "/tasks/counts")["items"]
    same((counts["claimed"], counts["failed"]), (0, 0))
