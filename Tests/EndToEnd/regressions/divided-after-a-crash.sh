#!/usr/bin/env bash
# A namespace is divided after a crash, before its backups have resumed. They must still get its last writes.
# shellcheck source=../lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=../bucket-lib.sh
. "$(dirname "$0")/../bucket-lib.sh"
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)"; }
has_backup() { get "$store/_keys" | grep -q '^b/ns-app/.*\.parley$'; }
serve() { start 1 --backup-to s3://bucket/b --backup-incremental-every 1s && wait_ready; }

check "there is a store" within 10 curl -fs "$store/_keys"
NODES=1
serve
parley ns create app >/dev/null
check "the first backup is written" within 30 has_backup
signal STOP 9
parley put --ns app key before >/dev/null
time=$(date -u +%FT%T.%3NZ)
parley put --ns app key after >/dev/null
end KILL 1
serve
parley ns set app --shards 2 >/dev/null
signal CONT 9
check "a time just before the crash is restored" within 30 parley ns restore app --at "$time" --as copy
same "with its value" before "$(get "$(url 1)/ns/copy/kv/key")"
