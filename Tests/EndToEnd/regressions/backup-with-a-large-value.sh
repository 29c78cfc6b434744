#!/usr/bin/env bash
# An NDJSON export of keys that include a 400 kB value must end, and must contain every key.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
start_all
wait_ready
head -c 400000 /dev/zero | tr '\0' x >"$WORK/value"
get -o /dev/null -X PUT "$(url 1)/kv/backup/1" -d small
get -o /dev/null -T "$WORK/value" "$(url 1)/kv/backup/2"
get -o /dev/null -X PUT "$(url 1)/kv/backup/3" -d small
check "the export ends" get -o "$WORK/export" -H 'Accept: application/x-ndjson' "$(url 1)/kv?prefix=backup/"
same "and has every key" "backup/1 backup/2 backup/3" "$(jq -r .key "$WORK/export" | xargs)"
