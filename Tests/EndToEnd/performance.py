"""performance.py PART RESULTS PAGE: replaces the text after the page's comment PART with the results of performance.sh."""

import json
import re
import statistics
import sys
from pathlib import Path

SYSTEMS = ("Parley", "etcd")
MISSING = "n/a"


def number(value):
    rounded = float(f"{value:.3g}" if value >= 100 else f"{value:.2g}")
    return f"{rounded:,.0f}" if rounded >= 10 else f"{rounded:g}"


def with_range(values):
    return f"{number(statistics.median(values))} ({number(min(values))}–{number(max(values))})"


def table(header, rows):
    alignment = "|---|" + "--:|" * (len(header) - 1)
    lines = ["| " + " | ".join(row) + " |" for row in [header, *rows]]
    return "\n".join([lines[0], alignment, *lines[1:]])


def by_title(report):
    rows = {}
    for result in report["results"]:
        rows.setdefault(result["title"], {})[result["system"]] = result
    return rows


def pair(row, metric):
    return " / ".join(number(row[system][metric]["median"]) for system in SYSTEMS if metric in row.get(system, {})) or MISSING


def rates(report, columns):
    """`columns` maps further headings to their metrics."""
    rows = []
    for title, row in by_title(report).items():
        rounds = [row[system]["per_second"]["rounds"] for system in SYSTEMS if system in row]
        compared = [number(statistics.median(rounds[1])), with_range([a / b for a, b in zip(*rounds, strict=True)])] if rounds[1:] else []
        cells = [number(statistics.median(rounds[0])), *(compared or [MISSING, MISSING])]
        rows.append([title, *cells, *(pair(row, metric) for metric in columns.values())])
    return table(["workload", "Parley, per second", "etcd", "ratio", *columns], rows)


def throughput(text):
    report = json.loads(text)
    machine = report["machine"]
    programs = " and ".join(f"{system['name']} {system['version']}" for system in report["systems"])
    setup = f"These are {programs} on {machine['cores']} cores ({machine['processor']})."
    return setup + "\n\n" + rates(report, {"CPU, µs": "server_cpu_us", "p99, ms": "p99_ms"})


def size(text):
    return rates(json.loads(text), {"memory per node, MiB": "node_memory_mib"})


def kubernetes(text):
    results = [json.loads(line) for line in text.splitlines()]
    # A system that fails the first step has no count.
    cells = [with_range([result["nodes"] or 0 for result in results if result["name"] == system]) for system in SYSTEMS]
    return table(["", *SYSTEMS], [["largest Kubernetes cluster, in nodes", *cells]])


def failover(text):
    results = [json.loads(line) for line in text.splitlines()]
    cells = [with_range([result["ms"] for result in results if result["system"] == system]) for system in SYSTEMS]
    return table(["", *SYSTEMS], [["from `kill -9` of the leader to the next write, ms", *cells]])


def overload(text):
    rows = {}
    for result in map(json.loads, text.splitlines()):
        request = result["name"].split(",")[0]
        cells = rows.setdefault(f"{request}, {result['system']}", [number(result["capacity"])])
        cells.append(f"{result['goodput']:.0%}".replace("%", " %"))
    return table(["request", "capacity, per second", "at twice that", "at five times"], [[name, *rows[name]] for name in sorted(rows)])


def spread(text, name, field):
    return with_range([result[field] for result in map(json.loads, text.splitlines()) if result["name"] == name])


def threads(text):
    return f"With four, the main thread takes {spread(text, 'main_thread', 'percent')} % of a leader's CPU time for puts over TLS."


def shards(text):
    rows = [
        ("CPU time of a relayed put against a direct one", "relayed_put", "ratio"),
        ("opening 1,000 merged watches on 48 shards, s", "watches", "seconds"),
        ("slowest read while 200 shards are created, with 20 ms syncs, ms", "creation", "max_ms"),
    ]
    return table(["measurement", "result"], [[title, spread(text, name, field)] for title, name, field in rows])


def distance(text):
    rows = {}
    for result in map(json.loads, text.splitlines()):
        rows.setdefault(result["title"], {}).setdefault(result["system"], []).append(result["rate"])
    return table(["puts per second", *SYSTEMS], [[title, *(with_range(row[system]) for system in SYSTEMS)] for title, row in rows.items()])


def restores(text):
    namespace, site = map(json.loads, text.splitlines())
    if not site["new"]["serves"]:
        sys.exit("the restored site does not serve")
    rows = [
        ("a namespace, among nine busy ones, s", namespace["seconds"]),
        ("their p99 before, ms", namespace["before_ms"]["p99"]),
        ("their p99 meanwhile, ms", namespace["during_ms"]["p99"]),
        ("a lost site of six nodes and 48 shards, from a bucket 50 ms away, s", site["new"]["seconds"]),
    ]
    return table(["restoring 1 GB", "result"], [[title, number(value)] for title, value in rows])


def main(part, results, page):
    render = {each.__name__: each for each in (throughput, size, kubernetes, failover, overload, threads, shards, distance, restores)}[part]
    block = f"<!-- {part} -->\n{render(Path(results).read_text())}\n\n<!-- end -->"
    text, count = re.subn(f"<!-- {part} -->.*?<!-- end -->", lambda _: block, Path(page).read_text(), flags=re.DOTALL)
    if count != 1:
        sys.exit(f"{page} must have the comment '{part}' once")
    Path(page).write_text(text)


main(*sys.argv[1:])
