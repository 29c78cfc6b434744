#!/usr/bin/env bash
# Scheduled backups under a write load that cuts the log often, across restarts, and on a destination that fills up.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
put() { get -X PUT "$(url 1)/kv/$1" -d "$2" >/dev/null; }
holds() { grep -rqs --include="${2#*/}" "$1" "$WORK/${2%/*}"; }
metric_is() { [ "$(get "$(url 1)/metrics" | sed -n "s/^parley_backup_$1 //p")" = "$2" ]; }
head -c 1000000 /dev/zero | tr '\0' v >"$WORK/value"
burst() { many "$1" "$(url 1)/kv/burst" -X PUT --data-binary "@$WORK/value"; }

serve() { start 1 --backup-to "$WORK/kept" --backup-every 1h --backup-keep 2 --snapshot-log-size 16MiB; wait_ready; }
# The first backup begins as soon as the node is ready, so the key must exist by then.
start 1
wait_ready
get -X PATCH "$(url 1)/compaction?max_age=1s&min_revisions=10" >/dev/null
put round before-load
end TERM 1
serve
check "there is a first backup" within 20 holds before-load 'kept/*.parley'
first=$(compgen -G "$WORK/kept/*.parley")
for round in $(seq 20); do # 200 MB in less than the minute between two scheduled incremental files
    burst 10
    put round "$round"
    sleep 0.5
    [ "$round" != 14 ] || instant=$(date -u +%FT%T.%3NZ)
done
check "the log was cut" test "$(get "$(url 1)/raft" | jq .first_index)" -gt 50
no_output "the incremental files have no gap" sed -n '/have a gap/p' "$WORK/n1.log"
for restart in 1 2; do
    put round "restart-$restart"
    end TERM 1
    serve
    check "a restart writes another backup" within 30 holds "restart-$restart" 'kept/*.parley'
done
end KILL 1
rm -rf "$WORK/n1"
check "the first one is still there, and reaches into the load" "$PARLEY_BIN" restore "$first" --at "$instant" --name n1 --data-dir "$WORK/n1"
start 1
wait_ready
same "with the state of that instant" 14 "$(get "$(url 1)/kv/round")"
end KILL 1

rm -rf "$WORK/n1" "$WORK/kept"
mkdir "$WORK/small"
if ! mount -t tmpfs -o size=4m tmpfs "$WORK/small" 2>/dev/null; then
    skip "the full destination needs the permission to mount"
    exit 0
fi
trap 'code=$?; umount -l "$WORK/small"; finish $code' EXIT
start 1 --backup-to "$WORK/small" --backup-every 3s --backup-keep 2
wait_ready
put marker before-burst
within 20 holds before-burst 'small/*.parley'
burst 12
check "a full destination is a failure" within 20 metric_is failed 1
check "that costs no existing backup" holds before-burst 'small/*.parley'
get -X DELETE "$(url 1)/kv/burst" >/dev/null
put marker small-again
get -X POST "$(url 1)/compact?keep=1" >/dev/null
check "backups resume when the data fit again" within 30 holds small-again 'small/*.parley'
put marker incremental-again
check "so do incremental files" within 30 holds incremental-again 'small/*.changes'
check "and the failure ends" within 20 metric_is failed 0
nothing_unfinished() { ! compgen -G "$WORK/small/*.part"; }
check "nothing unfinished is left" within 5 nothing_unfinished
