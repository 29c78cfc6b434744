"""Reads valgrind's profiles as counts by call site."""

import collections
import json
import re
import subprocess

ALLOCATORS = ["malloc", "calloc", "realloc", "posix_memalign"]
RETAINS = ["swift_retain", "swift_retain_n"]
# The runtime, the standard library and the compiler's helpers work for their callers.
LIBRARY_FRAME = re.compile(r"(?!\$s\d)|.*(WO[a-z]|w[a-z]{2})(Tm)?$")


def call_site(frames):
    return next((frame for frame in frames if not LIBRARY_FRAME.match(frame)), frames[-1])


def read_callgrind(path):
    counts = {kind: collections.Counter() for kind in ("instructions", "allocations", "retains")}
    names = {}
    current = {}
    lines = iter(path.read_text().splitlines())
    for line in lines:
        if match := re.match(r"(c?fn)=(\(\d+\)) ?(.*)", line):
            current[match[1]] = names.setdefault(match[2], match[3].split("'"))
        elif line.startswith("calls="):
            frames = current["cfn"]
            if frames[0] in ALLOCATORS + RETAINS:
                kind = "retains" if frames[0] in RETAINS else "allocations"
                counts[kind][call_site(frames)] += int(line.removeprefix("calls=").split()[0])
            # The next line has the cost of the callee, which is counted there.
            next(lines)
        elif match := re.match(r"[-+*\d]+ (\d+)", line):
            counts["instructions"][current["fn"][0]] += int(match[1])
    return counts


def read_dhat(path):
    profile = json.loads(path.read_text())
    copied = collections.Counter()
    for point in profile["pps"]:
        copied[call_site([profile["ftbl"][frame].split()[1] for frame in point["fs"]])] += point["tb"]
    return copied


def print_sites(title, counter, requests, limit):
    lines = [f"{count / requests:10.1f}  {site}\n" for site, count in counter.most_common(limit)]
    print(f"\n{title}: {counter.total() / requests:.1f}", flush=True)
    subprocess.run(["swift", "demangle", "--simplified"], input="".join(lines), text=True, check=True)
