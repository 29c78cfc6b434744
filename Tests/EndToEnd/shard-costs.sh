#!/usr/bin/env bash
# What 48 shards cost beside one, on the production fixture. The last measurement needs root for its cgroups.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
measure() { # measure NAME TARGET
    python3 -B "$(dirname "$0")/production/shard_costs.py" "$WORK" "$PORT" "$PARLEY_BIN" "$1" >"$WORK/$1.json"
    check "$1: $2 in $(<"$WORK/$1.json")" json_holds "$2" "$WORK/$1.json"
}

measure relayed_put '.ratio <= 1.5'
measure watches '.seconds <= 10 and .delivered == 1000 and .connections <= 8'
measure creation '.max_ms <= 100'
measure puts '.ratio >= 0.5'
measure puts_without_tls '.ratio >= 0.5'
measure scale_out '.ratio >= 2'
