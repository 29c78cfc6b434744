#!/usr/bin/env bash
# A performance regression guard for noisy machines: each request's instructions and allocations must stay within
# costs/limits.txt. The argument is the number of nodes.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"

PORT=$PORT PARLEY_BIN=$PARLEY_BIN /usr/bin/python3 -B "$(dirname "$0")/costs/count.py" "$WORK" --nodes "${1:-1}" >"$WORK/counts"
while read -r workload kind count limit; do
    check "$workload: $count $kind per request, with a limit of $limit" test "$count" -le "$limit"
    # This fails if nothing was counted, or if the limit has become too loose to catch a regression.
    check "$workload: the $kind are at least half of the limit" test $((2 * count)) -ge "$limit"
done <"$WORK/counts"
