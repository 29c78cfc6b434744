#!/usr/bin/env bash
# What befell users of such services, tried on real processes. The cases lie beside the repository; where they don't, this
# passes over itself. They allow for a quick machine, so one that falls short is tried once more.
# PARLEY_ALL_CASES=1 adds those that take more than half a minute, or much memory.
set -euo pipefail
repository=$(cd "$(dirname "$0")/../.." && pwd -P)
folder=$repository/../shared/cases
[ -r "$folder/run.sh" ] || { echo "cases: left out: no ../shared/cases beside the repository"; exit 0; }
cases="disk-replaced lost-volume-one segment-cut idle-clients-lock-out-peers network/few-descriptors network/unread-log
    stop-resets-clients one-disk-full clock-set-right run-at-after-an-outage backup-with-a-large-value
    position-of-another-history prefix-delete-stall network/headers"
slow="network/dead-name network/swapped-addresses network/thin-link network/vanished-holder delete-frees-nothing
    memory-outgrown"
[ -z "${PARLEY_ALL_CASES:-}" ] || cases="$cases $slow"
unset PORT # the cases have ports of their own, and so has the cluster that some of them are given
failed=0
for case in $cases; do
    start=$SECONDS
    for attempt in 1 2; do
        said=$(bash "$folder/run.sh" "${PARLEY_BIN:-$repository/.build/release/parley}" "$case") && break
        echo "cases: attempt $attempt: $said"
        [ "$attempt" = 1 ] || failed=$((failed + 1))
    done
    echo "cases: $said ($((SECONDS - start)) s)"
done
[ "$failed" = 0 ]
