#!/usr/bin/env bash
# Four threads against one, each with the same share of a core. Needs root for the cgroups.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
export PARLEY_BIN PORT
measure() { python3 -B "$(dirname "$0")/overload/threads.py" | tee "$WORK/results"; }
check "the measurements run" measure
for workload in get watch put-tls put-8-groups; do
    check "$workload gains half as much again, or more" \
        json_holds -s "any(.workload == \"$workload\" and .ratio >= 1.5)" "$WORK/results"
done
