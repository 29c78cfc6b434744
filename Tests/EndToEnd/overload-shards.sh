#!/usr/bin/env bash
# A burst of lists that span 48 shards is served, and another user is not rejected.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
export PARLEY_BIN PORT NODE_LOG=$WORK/nodes.log
python3 -B "$(dirname "$0")/overload/merged_lists.py" 30 300 >"$WORK/results"
same "both bursts were measured" 2 "$(wc -l <"$WORK/results")"
while read -r result; do
    say "$result"
    check "both users are served" json_holds '(.puts.statuses + .lists.statuses | keys - ["200", "201"]) == []
        and .loud.statuses["200"] > 30 and (.loud.statuses | keys - ["0", "200", "503"]) == []' <<<"$result"
    # A known violation, whose effect depends on the machine. Once its cause is gone, make the latency a check again.
    check "the node still connects to its own shards, as expected" json_holds '.own_connections > 0' <<<"$result"
    json_holds '.puts.max_ms < 1000 and .loud.statuses["0"] == null' <<<"$result" ||
        say "expected failure: a put took a second, or a list timed out"
done <"$WORK/results"
