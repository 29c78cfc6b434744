#!/usr/bin/env bash
# Backups as a setting of the cluster: hosts without options, a missing volume, another destination, and the end of them.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
parley() { PARLEY_ENDPOINTS=$(url 1) "$PARLEY_BIN" "$@"; }
put() { get -X PUT "$(url 1)$1" -d "$2" >/dev/null; }
holds() { grep -rqs "$1" "$WORK/$2"; }
metric() { get "$(url "$1")/metrics" | sed -n "s/^parley_backup_$2 //p"; }
metric_is() { [ "$(metric "$1" "$2")" = "$3" ]; }
lags() { differs 0 "$(metric "$1" lag_seconds)"; }
finds() { says "$1" get "$(url 1)/doctor"; }
start_host() {
    "$PARLEY_BIN" serve --name n2 --listen "127.0.0.1:$((PORT + 1))" --data-dir "$WORK/n2" --join "$(url 1)" --as host "$@" \
        </dev/null >>"$WORK/n2.log" 2>&1 &
    PID[2]=$!
    within 30 get "$(url 2)/readyz" >/dev/null 2>&1
}
restart() { end TERM 1; start 1 "$@"; wait_ready; }
EVERY=(--backup-incremental-every 1s)

NODES=1
start 1
wait_ready
start_host
parley ns create app --replicas 1 --nodes n2 >/dev/null
put /ns/app/kv/a on-the-host
mkdir "$WORK/mnt"
restart --backup-to "$WORK/mnt/b" "${EVERY[@]}"
check "a running host adopts the voter's backups" within 20 holds on-the-host mnt/b/ns-app
restart
put /kv/a without-the-option
check "they outlast the option" within 20 holds without-the-option mnt/b

mv "$WORK/mnt/b" "$WORK/volume"
check "a missing volume is reported" within 20 finds "backup_failed.*mount the volume"
check "and counts as lag" within 10 lags 2
put /ns/app/kv/a while-missing
restart
sleep 2
check "no node creates the directory" test ! -e "$WORK/mnt/b"
mv "$WORK/volume" "$WORK/mnt/b"
check "the backups resume when it is back" within 20 holds while-missing mnt/b/ns-app
check "and the lag ends" within 20 metric_is 1 lag_seconds 0
mkdir "$WORK/deleted"
find "$WORK/mnt/b" -mindepth 1 -maxdepth 1 ! -name '*.part' -exec mv -t "$WORK/deleted" {} +
check "an emptied directory is filled again" within 30 holds while-missing mnt/b/ns-app

end KILL 2
check "a namespace without a running replica counts as lag" within 30 lags 1
start_host --backup-to "$WORK/other" "${EVERY[@]}"
check "another destination is reported" within 20 finds backup_setting_differs
end TERM 2
start_host
restart --backup-to "$WORK/moved" "${EVERY[@]}"
check "a new destination reaches the host" within 20 holds while-missing moved/ns-app
check "with a complete backup" within 20 parley backup verify "$WORK/moved"
restart --backup-to off
check "off ends them on all nodes" within 20 metric_is 2 interval_seconds 0
