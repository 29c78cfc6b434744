#!/usr/bin/env bash
# A standby site follows a location, takes over from a lost site, and hands back to it without a loss.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
parley() { "$PARLEY_BIN" "$@"; }
put() { get -X PUT "$(url "$1")$2" -d "${3:-v}" >/dev/null; }
fill() { local n; for n in $(seq "$3"); do echo "url=$(url "$1")/ns/app/kv/$2$n"; done | get --fail-early -X PUT -d v -K - >/dev/null; }
count() { get "$(url "$1")/ns/app/kv?prefix=$2&count" | jq .count; }
metric() { get "$(url "$1")/metrics" 2>/dev/null | sed -n "s/^parley_$2 //p"; }
is_following() { local i; for i in $NODES; do [ "$(metric "$i" standby_ready)" = 1 ] || return 1; done; }
is_saved() { local i; for i in $NODES; do [ "$(metric "$i" backup_lag_seconds)" = 0 ] || return 1; done; }
is_near() { awk -v lag="$(metric "$1" standby_lag_seconds)" 'BEGIN { exit !(lag != "" && lag < 4) }'; }
has_exited() { ! kill -0 "${PID[$1]}" 2>/dev/null; }
is_quiet() { get "$(url "$1")/doctor" | json_holds 'all(.findings[]; .code | startswith("backup") | not)'; }
serve() { timeout 30 "$PARLEY_BIN" serve --name "n$1" --listen "127.0.0.1:$((PORT + $1 - 1))" --data-dir "$WORK/n$1" --cluster "$(cluster)" "${@:2}"; }
BACKUPS=(--backup-to "$WORK/b" --backup-incremental-every 1s)
first() { NODES="1 2 3"; }
second() { NODES="4 5 6"; }

first
start_all "${BACKUPS[@]}"
wait_ready
parley ns create app --shards 3 --endpoints "$(url 1)" >/dev/null
fill 1 early 20
check "without a standby, nothing is promoted" says "no standby follows" parley promote "$WORK/b"
second
start_all "${BACKUPS[@]}" --standby --cluster-name second
check "the standby loads the backups" within 30 is_following
same "it serves no client" 503 "$(status "$(url 4)/kv/a")"
check "and says why" says "is a standby" curl -s "$(url 4)/readyz"
parley ns create later --replicas 1 --endpoints "$(url 1)" >/dev/null
put 1 /ns/later/kv/a
fill 1 late 20
revision=$(get -X PUT "$(url 1)/kv/config" -d old | jq .revision)
token=$(get -X POST "$(url 1)/locks/deploy/acquire?ttl=20s" | jq .token)

parley restore "$WORK/b" --name n7 --data-dir "$WORK/n7" >/dev/null
NODES=7
start 7
wait_ready
first
check "a rehearsal leaves the cluster running" put 1 /kv/rehearsed
end KILL 7
check "the backups are complete" within 20 is_saved
check "the standby exports its lag" within 20 is_near 4
end KILL 5
second
start 5 "${BACKUPS[@]}" --standby --cluster-name second
check "a standby node can be restarted" within 30 is_following

for i in 1 2 3; do end KILL "$i"; done
check "one command promotes the standby" says "second is serving" parley promote "$WORK/b"
same "it has the keys from before its start" 20 "$(count 4 early)"
same "and those that it has followed" 20 "$(count 5 late)"
same "and a later namespace" v "$(get "$(url 6)/ns/later/kv/a")"
same "a watch starts over" 410 "$(status "$(url 4)/watch?key=config&from=$revision")"
same "the old holder's lock is not granted" 409 "$(status -X POST "$(url 4)/locks/deploy/acquire?ttl=5s")"
check "revisions continue above the old ones" json_holds ".revision > $revision and $token > 0" < <(get -X PUT "$(url 4)/kv/config" -d new)
end TERM 4
start 4 "${BACKUPS[@]}" --standby --cluster-name second
wait_ready
check "a node that stops at once writes its checkpoints first" no_match "had no checkpoint" "$WORK/n4.log"
check "repeating the command by name succeeds" says "second took over at" parley promote "$WORK/b" --cluster-name second
fill 4 second 20
for i in 4 5 6; do end KILL "$i"; done
# As after a power failure before the replicas have written their first checkpoints.
for i in 4 5 6; do
    touch "$WORK/n$i/standby"
    find "$WORK/n$i" -path '*/checkpoints/*' -type f -delete
done
start_all "${BACKUPS[@]}" --standby --cluster-name second
wait_ready
check "a restart writes the missing checkpoints" test -n "$(ls "$WORK/n4/checkpoints")"
same "a crash before the first checkpoints loses no write" 60 "$(count 4 '')"
first
check "a node of the old site does not serve again" says "has taken over" serve 1 "${BACKUPS[@]}"
check "not even without the location" says "has taken over" serve 1 --backup-to "$WORK/elsewhere"
second
end KILL 6
rm -r "$WORK/n6"
start 6 "${BACKUPS[@]}" --standby --cluster-name second
check "a promoted node that loses its disk joins its peers" wait_ready
check "the doctor has nothing on backups" within 20 is_quiet 4

first
rm -r "$WORK"/n[123]
start_all "${BACKUPS[@]}" --standby
check "the first site follows the second" within 30 is_following
(
    for n in $(seq 100000); do
        put 4 "/ns/app/kv/busy$n" 2>/dev/null || break
        echo "$n" >"$WORK/acknowledged"
    done
) &
writer=$!
check "writes are in progress" within 10 test -s "$WORK/acknowledged"
check "failing back stops the running site" says "the old site has stopped" parley promote "$WORK/b"
wait "$writer"
for i in 4 5 6; do
    check "n$i has exited" within 10 has_exited "$i"
    end KILL "$i"
done
check "no acknowledged write is lost" test "$(count 1 busy)" -ge "$(<"$WORK/acknowledged")"
same "nor any earlier one" 20 "$(count 2 second)"
check "its backups are complete" within 20 is_saved
check "the location is valid" parley backup verify "$WORK/b"
check "and a restore needs no --history" parley restore "$WORK/b" --name n8 --data-dir "$WORK/n8"
