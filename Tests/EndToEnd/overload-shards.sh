#!/usr/bin/env bash
# A burst of lists that span 48 shards is served, and another user is not rejected.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
export PARLEY_BIN PORT NODE_LOG=$WORK/nodes.log
python3 -B "$(dirname "$0")/overload/merged_lists.py" 30 300 >"$WORK/results"
same "both bursts were measured" 2 "$(wc -l <"$WORK/results")"
while read -r result; do
    same "$result" true "$(jq '(.puts.statuses + .lists.statuses | keys - ["200", "201"]) == [] and .puts.max_ms < 1000
        and .loud.statuses["200"] > 30 and (.loud.statuses | keys - ["200", "503"]) == []' <<<"$result")"
done <"$WORK/results"
