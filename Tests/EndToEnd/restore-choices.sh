#!/usr/bin/env bash
# A restore refuses to guess, states its lock delay, and revives no access. No cluster starts empty beside backups.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
backups=$WORK/backups
options=(--backup-to "$backups" --backup-incremental-every 1s)
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)" </dev/null; }
now() { sleep 0.05; date -u +%FT%T.%3NZ; sleep 0.05; }
saved() { sleep 1.2; within 30 says '^parley_backup_lag_seconds 0$' get "$(url 1)/metrics"; }
history() { get "$(url 1)/cluster" | jq -r .history; }
restore() { rm -rf "$WORK/n1"; "$PARLEY_BIN" restore "$@" --name n1 --data-dir "$WORK/n1"; }
serve() { timeout 20 "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/n1" "$@"; }

check "backup options need a destination" says 'needs --backup-to' serve --backup-every 1m
etcd=127.0.0.1:$((PORT + 10))
start 1 "${options[@]}" --listen-etcd "$etcd"
wait_ready
for path in livez/serializable_read readyz/{data_corruption,serializable_read,linearizable_read,non_learner}; do
    same "etcd's /$path" 200 "$(status "http://$etcd/$path")"
done
same "but no unknown check" 404 "$(status "http://$etcd/readyz/other")"

parley ns create app >/dev/null
parley put --ns app origin old >/dev/null
saved
for path in /metrics /ns/app/metrics; do
    get -H 'Accept: application/openmetrics-text' "$(url 1)$path" >"$WORK/metrics" || continue
    same "$path declares each family once" 1 "$(awk '$2 == "TYPE" && ++seen[$3] > most { most = seen[$3] } END { print most }' "$WORK/metrics")"
done
check "a plan has the time of the backups" says 'complete until 20' parley ns restore app --dry-run
check "also if the command reads them" says 'complete until 20' parley ns restore app --from "$backups" --dry-run
parley ns delete app --confirm app >/dev/null
parley ns create app >/dev/null
parley put --ns app origin new >/dev/null
saved
refusal=$(parley ns restore app --confirm app 2>&1 || true)
check "a reused name needs a choice" says 'deleted and created again' echo "$refusal"
check "also with --from" exits_with 1 parley ns restore app --from "$backups" --confirm app
mapfile -t choices < <(grep -oP -- '--history \K\w+' <<<"$refusal")
copy_of() { parley ns restore app --as copy --confirm copy "$@" >/dev/null && parley get --ns copy origin; }
same "both choices work" "old new" "$(copy_of --history "${choices[0]}") $(copy_of --history "${choices[1]}")"
same "and with --from" old "$(copy_of --from "$backups" --history "${choices[0]}")"
same "a time in the new namespace needs none" new "$(copy_of --at "$(now)")"
parley ns restore app --history "${choices[0]}" --confirm app >/dev/null
same "nor does the namespace that was brought back" old "$(copy_of)"

create() { status -X PUT "$(url 1)/ns/app/kv/$1?if_absent&ttl=24h" -d 1; }
before=$(now)
get -X PUT "$(url 1)/ns/app/kv/seen/[1-300]?if_absent&ttl=24h" -d 1 >/dev/null
check "a restore states its delay" says 'delayed for up to 86400 s' parley ns restore app --at "$before" --confirm app
check "and so does the doctor" within 30 says locks_delayed get "$(url 1)/doctor"
same "only the lost keys wait" "409 409 201" "$(create seen/1) $(create seen/300) $(create seen/301)"
for name in app copy; do parley ns delete "$name" --confirm "$name" >/dev/null; done
saved
check "recent backups pass --max-age" "$PARLEY_BIN" backup verify "$backups" --max-age 1m
end TERM 1
sleep 1
check "old ones do not" says 'older than --max-age' "$PARLEY_BIN" backup verify "$backups" --max-age 1s
rm -r "$WORK/n1"
check "a node starts no empty cluster beside backups" says 'parley restore.*another --backup-to' serve "${options[@]}"
check "nor if their mount is missing" says "is it mounted" timeout 10 "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" \
    --data-dir "$WORK/n1" --backup-to "$WORK/mount/parley/production"
check "nor if it can't list them" says "can't be listed" env AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=secret \
    timeout 10 "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/n1" --backup-to "http://127.0.0.1:$((PORT + 11))/bucket"

say "revocations"
backups=$WORK/secured
echo long-enough-password >"$WORK/password"
options=(--backup-to "$backups" --backup-incremental-every 1s --root-password-file "$WORK/password")
start 1 "${options[@]}"
wait_ready
PARLEY_AUTH_TOKEN=$("$PARLEY_BIN" login root --endpoints "$(url 1)" <"$WORK/password")
export PARLEY_AUTH_TOKEN
PARLEY_AUTH_TOKEN=$(parley token create --user root)
printf 'header = "Authorization: Bearer %s"\n' "$PARLEY_AUTH_TOKEN" >"$WORK/.curlrc"
export CURL_HOME=$WORK
up() { start 1 "${options[@]}"; wait_ready; }
declare -A tokens=()
add() { parley role set "$1" --allow read=kv >/dev/null; parley user set "$1" --role "$1" >/dev/null; tokens[$1]=$(parley token create --user "$1"); }
reads() { local name; for name; do curl -q -s -o /dev/null -w '%{http_code} ' -H "Authorization: Bearer ${tokens[$name]}" "$(url 1)/kv/k"; done; }
parley put k v >/dev/null
for name in ann bob eve; do add "$name"; done
end TERM 1
up
saved
first=$(history)
file=$(printf '%s\n' "$backups"/*.parley | tail -1)
early=$(now)
add kim
saved
late=$(now)
parley user remove ann >/dev/null
parley role set bob --allow read=locks >/dev/null
saved
end TERM 1

restore "$file" >/dev/null 2>&1
start 1
wait_ready
same "a single file keeps what the files beside it revoke" "401 403 200 " "$(reads ann bob eve)"
end KILL 1

restore "$backups" --at "$early" >/dev/null 2>&1
up
saved
parley user remove eve >/dev/null
saved
end TERM 1
restore "$backups" --history "$first" --at "$late" >/dev/null 2>&1
start 1
wait_ready
same "a replaced history keeps what its successor revokes, and what that never had" "401 403 401 200 " "$(reads ann bob eve kim)"
end KILL 1

restore "$backups" --history "$first" --at "$early" >/dev/null 2>&1
backups=$WORK/damaged
options=(--backup-to "$backups" --backup-incremental-every 1s)
up
add sam
saved
at=$(now)
sleep 1.5
parley put k w >/dev/null
saved
intact=$(printf '%s\n' "$backups"/*.changes)
parley user remove sam >/dev/null
saved
end TERM 1
up
saved
end KILL 1
for name in "$backups"/*.changes; do grep -qxF "$name" <<<"$intact" || truncate -s -1 "$name"; done
restore "$backups" --at "$at" >/dev/null 2>&1
start 1
wait_ready
same "damage before a later full backup hides no revocation" "401 " "$(reads sam)"
end KILL 1

say "three founders"
unset PARLEY_AUTH_TOKEN CURL_HOME
NODES="1 2 3"
rm -r "$WORK/n1"
options=(--backup-to "$WORK/three" --backup-incremental-every 1s)
start 1 "${options[@]}"
start 2 "${options[@]}"
sleep 2
start 3 "${options[@]}"
wait_ready
parley put k kept >/dev/null
saved
end KILL 3
rm -r "$WORK/n3"
start 3 "${options[@]}"
wait_ready
same "a node with a lost disk rejoins" kept "$(get "$(url 3)/kv/k")"
end_all
rm -r "$WORK"/n[123] "$WORK"/n[123].log
start_all "${options[@]}"
for i in $NODES; do check "without any disk, n$i refuses" within 20 grep -q 'parley restore' "$WORK/n$i.log"; done
same "and none serves" 503 "$(status "$(url 1)/readyz")"
