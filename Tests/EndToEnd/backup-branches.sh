#!/usr/bin/env bash
# A cluster whose disks were rolled back or cloned begins a new history of backups.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
parley() { "$PARLEY_BIN" "$@"; }
fill() { local n; for n in $(seq "$3"); do printf 'url=%s\n' "$(url "$1")"/{,ns/app/}"kv/$2$n"; done | get --fail-early -X PUT -d v -K - >/dev/null; }
keys() { get "$(url "$1")/ns/app/kv?prefix=" | jq -r '[.items[].key | sub("[0-9]+$"; "")] | unique | join(" ")'; }
is_saved() { sleep 1; [ "$(get "$(url "$1")/metrics" | sed -n 's/^parley_backup_lag_seconds //p')" = 0 ]; }
branches() { [ "$(grep -c "continue as the new history" "$WORK/n$1.log")" -ge "$2" ]; }
serve() { # serve PORT_NUMBER DIRECTORY [FLAG...]
    "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$((PORT + $1 - 1))" --data-dir "$WORK/$2" "${@:3}" </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
    within 30 get "$(url "$1")/readyz" >/dev/null 2>&1
}
restored_keys() {
    rm -rf "$WORK/restored"
    parley restore "$WORK/b" --name n1 --data-dir "$WORK/restored" "$@" >/dev/null
    serve 3 restored
    keys 3
    end KILL 3
}
BACKUPS=(--backup-to "$WORK/b" --backup-incremental-every 1s)

serve 1 n1 "${BACKUPS[@]}"
parley ns create app --shards 2 --endpoints "$(url 1)" >/dev/null
fill 1 base 10
end TERM 1
cp -a "$WORK/n1" "$WORK/snapshot"
serve 1 n1 "${BACKUPS[@]}"
fill 1 bad 50
revision=$(get -X PUT "$(url 1)/kv/last" -d v | jq .revision)
end TERM 1
check "a restart begins no history" no_match "new history" "$WORK/n1.log"

rm -r "$WORK/n1"
mv "$WORK/snapshot" "$WORK/n1"
serve 1 n1 "${BACKUPS[@]}"
curl -sN -m 20 "$(url 1)/watch?key=last&from=2" >"$WORK/watch" &
watcher=$!
check "a rollback does" within 20 branches 1 1
wait "$watcher" || true
check "watches start over" grep -q compacted "$WORK/watch"
check "and revisions do not repeat" json_holds ".revision > $revision" < <(get -X PUT "$(url 1)/kv/last" -d v)
fill 1 new 5
check "the new history is backed up" within 20 is_saved 1
check "the location is valid" parley backup verify "$WORK/b"
same "a restore has the writes since the rollback, and no others" "base new" "$(restored_keys)"
old=$(parley backup list "$WORK/b" --json | jq -r '.items[] | select(.namespace == "default" and .state == "replaced") | .history')
same "the abandoned history can still be restored" "bad base" "$(restored_keys --history "$old")"

signal STOP 1
cp -a "$WORK/n1" "$WORK/clone"
signal CONT 1
serve 2 clone
fill 2 clone 5
check "a clone of an idle cluster makes one of them branch" within 20 eval "branches 1 2 || branches 2 1"
fill 1 real 5
check "the original is backed up" within 20 is_saved 1
check "its doctor reports the other history" within 20 says backup_location_shared get "$(url 1)/doctor"
check "a restore asks which one is meant" says "choose one with --history" parley restore "$WORK/b" --name n1 --data-dir "$WORK/n4"
check "and so does verify" says "choose one with --history" parley backup verify "$WORK/b"
own=$(sed -n 's/.*continue as the new history \([0-9a-f]*\).*/\1/p' "$WORK/n1.log" | tail -1)
same "the original's history has only its writes" "base new real" "$(restored_keys --history "$own")"
