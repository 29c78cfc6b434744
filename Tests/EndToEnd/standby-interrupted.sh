#!/usr/bin/env bash
# Promotions that are interrupted, abandoned or repeated, or that meet a damaged file.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
backups=(--backup-to "$WORK/b" --backup-incremental-every 1s)
promote() { "$PARLEY_BIN" promote "$WORK/b" "$@"; }
put() { get -X PUT "$(url "$1")$2" -d v >/dev/null; }
metric_is() { [ "$(get "$(url "$1")/metrics" 2>/dev/null | sed -n "s/^parley_$2 //p")" = "$3" ]; }
is_saved() { sleep 1.5 && within 30 metric_is "$1" backup_lag_seconds 0; }
has_exited() { ! kill -0 "${PID[$1]}" 2>/dev/null; }
# A record counts only after its rename.
has_record() { compgen -G "$WORK/b/sites/$1.*" | grep -qv '\.part$'; }
serve() { NODES=$1; start "$@"; wait_ready; }
standby() { NODES=2; start 2 "${backups[@]}" --standby --cluster-name second; }
follow() { standby; within 30 metric_is 2 standby_ready 1; }
interrupt_at() { # interrupt_at RECORD
    "$PARLEY_BIN" promote "$WORK/b" >/dev/null &
    local until=$((SECONDS + 60))
    until has_record "$1" || [ $SECONDS -gt $until ]; do sleep 0.01; done
    kill -KILL $!
    wait $! || true
}
restore_third() {
    end KILL 2
    rm -r "$WORK/n2"
    "$PARLEY_BIN" restore "$WORK/b" --name n3 --data-dir "$WORK/n3" --cluster-name third --cluster "n3=$(url 3)" >/dev/null
    serve 3 "${backups[@]}" --cluster-name third
}
start_over() {
    for i in "$@"; do end KILL "$i"; done
    rm -r "$WORK/b" "$WORK"/n?
}

check "a wrong path is named" says "is the path right" promote

mkdir "$WORK/b"
ln -s b "$WORK/mount"
serve 1 --backup-to "$WORK/mount" --backup-incremental-every 1s
is_saved 1
follow
ln -sfn "$(mktemp -d -p "$WORK")" "$WORK/mount"
interrupt_at succession
sleep 5
put 1 /kv/late
ln -sfn b "$WORK/mount"
check "the old site stops when its mount returns" within 60 has_exited 1
end KILL 1
check "the repeated command sees that" says "no write is missing" promote --cluster-name second
same "and keeps the writes that the site has copied meanwhile" v "$(get "$(url 2)/kv/late")"

sleep 6
is_saved 2
restore_third
put 3 /kv/third
is_saved 3
follow
end KILL 3
check "a site that was promoted before is promoted again" says "second is serving" promote --cluster-name second
same "with the latest state" v "$(get "$(url 2)/kv/third")"
start_over 2

serve 1 "${backups[@]}"
is_saved 1
follow
interrupt_at succession
end KILL 1
restore_third
check "a restore ends an unfinished promotion" within 20 has_record abandoned
is_saved 3
follow
end TERM 3
sleep 4
serve 3 "${backups[@]}" --cluster-name third
put 3 /kv/later
is_saved 3
check "so the next one stops the restored cluster" says "no write is missing" promote
same "and has its writes" v "$(get "$(url 2)/kv/later")"
start_over 2 3

serve 1 "${backups[@]}"
"$PARLEY_BIN" ns create app --endpoints "$(url 1)" >/dev/null
for key in first second last; do put 1 "/ns/app/kv/$key" && is_saved 1; done
end KILL 1
files=("$WORK"/b/ns-app/*.changes)
cp "${files[-1]}" "$WORK/whole"
: >"${files[-1]}"
restore() { "$PARLEY_BIN" restore "$WORK/b" --name n4 --data-dir "$WORK/n4" "$@"; }
time=$({ restore --at latest 2>&1 || true; } | sed -n 's/.*--at \([0-9][^ ]*Z\).*/\1/p')
check "the time that an empty last file leaves can be restored" restore --at "$time"
head -c -5 "$WORK/whole" >"${files[-1]}"
standby
check "a damaged last file stops a promotion" within 30 says "may lack writes: app" promote
check "unless loss is allowed" promote --allow-loss
same "and then the namespace has the earlier writes" v "$(get "$(url 2)/ns/app/kv/second")"
