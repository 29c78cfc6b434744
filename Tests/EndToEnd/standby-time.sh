#!/usr/bin/env bash
# How long a standby takes to serve after a busy site with 48 shards is killed, with a distant bucket.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/seaweed-lib.sh
. "$(dirname "$0")/seaweed-lib.sh"

start_seaweed
for megabytes in ${MEGABYTES:-100 1000}; do
    figures=$(python3 "$(dirname "$0")/production/site_promotion.py" "$WORK" $((PORT + 20)) "$PARLEY_BIN" $((megabytes * 10)))
    say "$megabytes MB: $figures"
    check "with $megabytes MB, the standby serves within 10 s" json_holds '.seconds <= 10' <<<"$figures"
    check "and lacks at most the last 2 s of writes" json_holds '.lost_seconds <= 2 and .writes > 100' <<<"$figures"
done
