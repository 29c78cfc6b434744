#!/usr/bin/env bash
# Floods three nodes that have 12 % of a core each. Needs root for the cgroups.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
export PARLEY_BIN PORT NODE_LOG=$WORK/nodes.log
measure() { python3 -B "$(dirname "$0")/overload/bench.py" "$1" >"$WORK/$1" && [ -s "$WORK/$1" ]; }
each() { # each MEASUREMENT CONDITION
    check "the $1 run" measure "$1"
    while read -r result; do same "$result" true "$(jq "$2" <<<"$result")"; done <"$WORK/$1"
}
each floods '.elections == 0 and .lease and .lock and .limit_set and .quiet_failed == 0 and .mib < 512'
each open-loop '.elections == 0 and .after_ms < 250 and .renewals_lost == 0 and .quiet_failed == 0 and .mib < 512'
each stalls '.status == 200 and .stall_ms < 150'
no_output "the Go client is formatted" gofmt -l "$(dirname "$0")/overload"
each reconnect '.ok == 5000 and .mib < 1024'
