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
    limits = {system["name"]: system["max_kubernetes_nodes"] for system in json.loads(text)["systems"]}
    cells = [number(limits[system]) if limits[system] else "fails the first step" for system in SYSTEMS]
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


def main(part, results, page):
    render = {each.__name__: each for each in (throughput, size, kubernetes, failover, overload)}[part]
    block = f"<!-- {part} -->\n{render(Path(results).read_text())}\n\n<!-- end -->"
    text, count = re.subn(f"<!-- {part} -->.*?<!-- end -->", lambda _: block, Path(page).read_text(), flags=re.DOTALL)
    if count != 1:
        sys.exit(f"{page} must have the comment '{part}' once")
    Path(page).write_text(text)


main(*sys.argv[1:])
