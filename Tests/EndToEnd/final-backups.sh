#!/usr/bin/env bash
# Acknowledged writes reach the scheduled backups before their replica goes away. Incremental files are due only every
# 24 minutes here, so the schedule saves none of these writes.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
backups=$WORK/backups
schedule=(--backup-to "$backups" --backup-every 24h)

parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)" >/dev/null; }
start_host() {
    "$PARLEY_BIN" serve --name n2 --listen "127.0.0.1:$((PORT + 1))" --data-dir "$WORK/n2" --join "$(url 1)" --as host \
        "${schedule[@]}" </dev/null >>"$WORK/n2.log" 2>&1 &
    PID[2]=$!
    NODES=2 wait_ready
}
write() { get -X PUT "$(url 1)/ns/$1/kv/${2:-k}[1-10]" -d v >/dev/null; } # write NAMESPACE [PREFIX]
oldest() { compgen -G "$backups/$1/*.parley" | sort | sed -n 1p; }
has_backup() { [ -n "$(oldest "$1" || true)" ]; }
has_directories() { [ "$(find "$WORK/n2/groups" -mindepth 1 -maxdepth 1 | wc -l)" = "$1" ]; }
has_failures() { get "$(url 2)/metrics" | grep -x "parley_namespace_backups_failed $1" >/dev/null; }
now() { date -u +%FT%T.%3NZ; }
restore() { # restore SUBDIRECTORY [OPTION...]
    rm -rf "$WORK/restored"
    "$PARLEY_BIN" restore "$(oldest "$1")" --name n1 --data-dir "$WORK/restored" "${@:2}" 2>&1 || true
}
keys() { restore "ns-$1" --at "$(now)" --assume-idle | sed -nE 's/.*serve: ([0-9]+) key.*/\1/p; /^parley: [^w]/p'; }
block() { mv "$backups/$1" "$WORK/blocked"; touch "$backups/$1"; }
unblock() { rm "$backups/$1"; mv "$WORK/blocked" "$backups/$1"; }

start 1 "${schedule[@]}"
wait_ready
start_host
parley ns create young --nodes n2
write young
parley ns delete young --confirm young
check "a deleted namespace's directory is removed" within 20 has_directories 0
same "its writes are backed up, although no full backup was due yet" 10 "$(keys young)"

names=(moved deleted blocked crashed drained)
for name in "${names[@]}"; do parley ns create "$name" --nodes n2; done
for name in "${names[@]}"; do within 40 has_backup "ns-$name"; done
for name in "${names[@]}" default; do write "$name"; done
sleep 0.1
before=$(now)
parley ns delete deleted --confirm deleted
parley ns set moved --nodes n1
within 30 has_directories 3
check "a replica that has moved starts its backups at once" within 5 compgen -G "$backups/ns-moved/*.n1.parley"
same "the writes before a deletion are backed up" 10 "$(keys deleted)"
same "the writes before a move are backed up" 10 "$(keys moved)"
write moved later

block ns-blocked
parley ns delete blocked --confirm blocked
check "an unavailable destination is logged" within 20 grep -q 'ns-blocked may lack the last writes' "$WORK/n2.log"
check "a metric counts it" within 10 has_failures 1
check "the doctor reports it" grep -q 'could not copy the last writes' <(curl -s -m 10 "$(url 2)/doctor")
check "the directory is kept" has_directories 3
end KILL 2
check "a deletion is pending while the only replica is down" exits_with 5 parley ns delete crashed --confirm crashed --timeout 2s
start_host
check "a restart deletes only the directory that is backed up" within 30 has_directories 2
same "a namespace that was deleted while its node was down is backed up" 10 "$(keys crashed)"
unblock ns-blocked
check "the other one is deleted when the destination is back" within 30 has_directories 1
same "with its writes backed up" 10 "$(keys blocked)"

write drained later
parley ns set drained --replicas 1
parley members remove n2
end TERM 2
same "the writes before a crash and before a member's removal are backed up" 20 "$(keys drained)"
within 20 compgen -G "$backups/ns-drained/*.n1.parley" >/dev/null
block ns-drained
write drained last
end TERM 1
same "an unavailable destination does not prevent a shutdown" 0 "$STATUS"
check "the log names it" grep -q 'ns-drained may lack the last writes.*keep the directory' "$WORK/n1.log"
unblock ns-drained
same "SIGTERM backs up the others, without a gap after the move" 20 "$(keys moved)"

files=()
for name in "${names[@]}"; do files+=(--namespace "$name=$(oldest "ns-$name")"); done
same "all six namespaces are restored to the moment before" 6 \
    "$(restore . --at "$before" --assume-idle "${files[@]}" | grep -c ': 10 keys')"
check "a restore without --at says what it leaves out" grep -q 'warning: .* leaves out the later changes' <(restore ns-deleted)
check "--assume-idle says where the files end" grep -q 'warning: the files end at' <(restore ns-deleted --at "$(now)" --assume-idle)
