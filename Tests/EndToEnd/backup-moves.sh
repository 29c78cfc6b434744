#!/usr/bin/env bash
# Backups follow the data: downloads survive a move and a node's shutdown, and the files of former replicas expire.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
backups=$WORK/backups
schedule=(--backup-to "$backups" --backup-every 2s --backup-keep 2)

parley() { "$PARLEY_BIN" "$@" --endpoints "$(endpoints)"; }
is_only_on() { get "$(url 1)/ns/$1" | json_holds ".state == \"ready\" and .nodes == [\"$2\"]"; }
move() { parley ns set "$1" --nodes "$2" >/dev/null; within 60 is_only_on "$1" "$2"; }
is_valid() { "$PARLEY_BIN" backup verify "$1" >/dev/null; }
has_no_replicas() { [ -z "$(ls "$WORK/$1/groups")" ]; }
has_files() { compgen -G "$backups/$1" >/dev/null; }
lacks_files() { exits_with 1 has_files "$1" >/dev/null; }
# Copies standard input to a file, and pauses after the first megabyte until $WORK/resume exists.
slow_reader() { head -c 1000000 >"$1"; within 120 test -e "$WORK/resume"; cat >>"$1"; }
has_begun() { [ "$(stat -c %s "$1" 2>/dev/null)" = 1000000 ]; }

start_all "${schedule[@]}"
wait_ready
parley ns create orders --nodes n2 >/dev/null
parley ns create small --nodes n2 >/dev/null
head -c 1000000 /dev/urandom >"$WORK/value"
get -m 120 -X PUT "$(url 2)/ns/orders/kv/k[1-40]" --data-binary "@$WORK/value" >/dev/null
within 20 has_files 'ns-small/*.n2.parley'

parley backup - 2>"$WORK/error" | slow_reader "$WORK/piped" &
piped=$!
curl -fsS -m 120 --limit-rate 1500K -o "$WORK/direct" "$(url 2)/ns/orders/snapshots/latest" &
direct=$!
curl -fsS -m 120 --limit-rate 1500K -o "$WORK/relayed" "$(url 1)/ns/orders/snapshots/latest" &
relayed=$!
within 30 has_begun "$WORK/piped"
within 30 test -s "$WORK/direct" -a -s "$WORK/relayed"
move orders n3
move small n1
check "a download from a replica that moves is completed" wait "$direct"
check "also through a relay" wait "$relayed"
check "and is valid" is_valid "$WORK/relayed"
check "the old replica is then deleted" within 30 has_no_replicas n2
touch "$WORK/resume"
check "a backup with a slow reader survives the moves" wait "$piped"
check "and is valid" is_valid "$WORK/piped"
check "a moved replica's files expire" within 30 lacks_files 'ns-small/*.n2.*'
check "its successor's remain" has_files 'ns-small/*.n1.parley'

# The command's node is killed as soon as the temporary file exists.
parley ns set orders --nodes n1,n2,n3 >/dev/null
has_three() { get "$(url 1)/ns/orders" | json_holds '.state == "ready" and (.nodes | length) == 3'; }
within 90 has_three
"$PARLEY_BIN" backup "$WORK/again" --ns orders --endpoints "$(url 3),$(url 1)" >/dev/null &
backup=$!
until [ -n "$(find "/proc/$backup/fd" -lname '*/.parley-*' 2>/dev/null)" ]; do
    kill -0 "$backup"
done
end KILL 3
check "a download starts over when its node is lost" wait "$backup"
check "and is valid" is_valid "$WORK/again"

sleep 5
check "a member's files stay while it is down" has_files '*.n3.parley'
parley ns set orders --replicas 3 >/dev/null
parley ns set small --replicas 1 >/dev/null
parley members remove n3 >/dev/null
check "they expire after its removal" within 60 lacks_files '*.n3.*'
parley ns delete small --confirm small >/dev/null
sleep 5
check "a deleted namespace's files stay" has_files 'ns-small/*.parley'
