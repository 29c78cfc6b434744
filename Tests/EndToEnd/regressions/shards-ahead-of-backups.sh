#!/usr/bin/env bash
# While a bucket hangs, shards get more writes than their journals hold. The backups must still have no gap.
# shellcheck source=../lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=../bucket-lib.sh
. "$(dirname "$0")/../bucket-lib.sh"
backups=s3://bucket/b
# shellcheck disable=SC2016 # jq's variable
reaches() {
    "$PARLEY_BIN" backup list "$backups" --json | json_holds --arg time "$1" '.items | length > 4 and all(.to > $time)'
}
saved() { within 60 reaches "$(date -u +%FT%T.%3NZ)"; }

check "there is a store" within 10 curl -fs "$store/_keys"
NODES=1
start_all --backup-to "$backups" --backup-incremental-every 1s --memory-limit 512MiB
wait_ready
# Each namespace makes the others' shares of the memory smaller.
for name in a b c d e f; do "$PARLEY_BIN" ns create "$name" --endpoints "$(url 1)" >/dev/null; done
"$PARLEY_BIN" ns create app --shards 4 --endpoints "$(url 1)" >/dev/null
check "the first backups are written" saved
head -c 50000 /dev/urandom >"$WORK/value"
signal STOP 9
get -m 60 -X PUT "$(url 1)/ns/app/kv/k[1-300]" --data-binary "@$WORK/value" >/dev/null
signal CONT 9
check "the backups catch up" saved
check "the node reports no gap" no_match "have a gap" "$WORK/n1.log"
check "they are valid" says "^valid" "$PARLEY_BIN" backup verify "$backups"
