#!/usr/bin/env bash
# A restored cluster continues its revisions from the present, even if it elects a leader before any peer has confirmed its clock.
# shellcheck source=../lib.sh
. "$(dirname "$0")/../lib.sh"
cluster() { echo "n1=$(url 11),n2=$(url 12),n3=$(url 13)"; }
put() { get -X PUT "$(url 1)/kv/k" -d v | jq -e .revision; }
has_level_3() { [[ $(status -X PUT "$(url 1)/services/s/a" --json '{"address":"10.0.0.1","port":1}') == 20? ]]; }

# The relays drop the clock probes, which are datagrams.
for i in $NODES; do
    python3 "$(dirname "$0")/../relay.py" $((PORT + 9 + i)) $((PORT + i - 1)) - &
    PID[1$i]=$!
    start "$i"
done
wait_ready
within 30 has_level_3
"$PARLEY_BIN" backup "$WORK/all.parley" --endpoints "$(url 1)" >/dev/null
for i in $NODES; do
    end KILL "$i"
    rm -r "$WORK/n$i"
    "$PARLEY_BIN" restore "$WORK/all.parley" --name "n$i" --data-dir "$WORK/n$i" --cluster "$(cluster)" --cluster-name second >/dev/null
done
sleep 6 # longer than a node waits for its peers' clocks
least=$((($(date +%s) - $(date -ud 2026-01-01 +%s)) * 1000000))
for i in $NODES; do start "$i" --cluster-name second; done
wait_ready
check "the revision is at least the microseconds from 2026 to the restart" test "$(put)" -ge "$least"
