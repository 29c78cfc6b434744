#!/usr/bin/env bash
# How many requests a node with the default intervals sends to its bucket: idle with 1 and 48 shards, and busy with 48.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/bucket-lib.sh
. "$(dirname "$0")/bucket-lib.sh"
WINDOW=240
requests() { get "$store/_requests" | grep -c "site$1/"; }
write() { get -X PUT "$(url "$1")/ns/app/kv/k[1-400]" -d v >/dev/null; }
within 10 get "$store/_keys" 2>/dev/null

declare -A shards=([1]=1 [2]=48 [3]=48) count=()
for NODES in 1 2 3; do
    start "$NODES" --backup-to "s3://bucket/site$NODES"
    wait_ready
    "$PARLEY_BIN" ns create app --shards "${shards[$NODES]}" --endpoints "$(url "$NODES")" >/dev/null
    write "$NODES"
done
# The last incremental files, and the listings that check them.
sleep 130
for i in 1 2 3; do count[$i]=$(requests "$i"); done
until=$((SECONDS + WINDOW))
while ((SECONDS < until)); do write 3; sleep 2; done
for i in 1 2 3; do count[$i]=$((($(requests "$i") - count[$i]) * 86400 / WINDOW)); done
say "requests in a day: ${count[1]} idle with 1 shard, ${count[2]} idle with 48, ${count[3]} busy with 48"
check "an idle node sends requests" test "${count[1]}" -gt 0
# The shards take their turns at random moments.
check "their number does not grow with its shards" test "${count[2]}" -le $((count[1] * 3 / 2))
