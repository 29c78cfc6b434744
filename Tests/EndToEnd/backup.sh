#!/usr/bin/env bash
# Backups of a running cluster: whole, sound, to be resumed; and new clusters of one and of three that begin with one, whose
# clients notice that it is another history.
. "$(dirname "$0")/lib.sh"
start_all
wait_ready
# refused NAME WORDS COMMAND...: fails, and says so in these words
refused() {
    local name=$1 words=$2 said; shift 2
    if said=$("$@" 2>&1); then bad "$name: it succeeded: $said"; elif [[ $said == *"$words"* ]]; then ok "$name"; else bad "$name: $said"; fi
}
take() { "$PARLEY_BIN" backup --endpoints "$(endpoints)" "$@"; }

get -X PUT "$(url 1)/kv/order" -d made >/dev/null
sleep 0.1; then=$(date -u +%FT%T.%3NZ); sleep 0.1
get -X PUT "$(url 1)/kv/order" -d paid >/dev/null
get -X PUT "$(url 2)/kv/short?ttl=1h" -d x >/dev/null
head -c 1000000 /dev/zero | tr '\0' v | get -X PUT "$(url 3)/kv/large" --data-binary @- >/dev/null
get -X POST "$(url 1)/queues/mail" -d hello >/dev/null
get -X POST "$(url 1)/locks/deploy/acquire?owner=me&ttl=1h" >/dev/null
known=$(get "$(url 1)/kv/order" -D - -o /dev/null | tr -d '\r' | awk -F': ' 'tolower($1) == "parley-revision" { print $2 }')

check "a backup is taken" take "$WORK/a.parley"
check "it is sound" "$PARLEY_BIN" backup verify "$WORK/a.parley"
get -o "$WORK/b.parley" "$(url 2)/snapshots/latest"
check "curl gets one from any node" "$PARLEY_BIN" backup verify "$WORK/b.parley"
id=$(get "$(url 2)/snapshots" | jq -r '.items[0].id')
head -c 70000 "$WORK/b.parley" >"$WORK/c.parley"
get -C - -o "$WORK/c.parley" "$(url 2)/snapshots/$id"
check "a part of one is completed" cmp "$WORK/b.parley" "$WORK/c.parley"
same "the head tells its length" "$(stat -c %s "$WORK/b.parley")" \
    "$(get -I "$(url 2)/snapshots/$id" | tr -d '\r' | awk 'tolower($1) == "content-length:" { print $2 }')"
same "beyond its end there is nothing" 416 "$(status -H 'Range: bytes=99999999-' "$(url 2)/snapshots/$id")"
same "one that is not there is not found" 404 "$(status "$(url 2)/snapshots/1-1")"

head -c 500000 "$WORK/a.parley" >"$WORK/cut.parley"
refused "one that was cut short is refused" "it is truncated" "$PARLEY_BIN" backup verify "$WORK/cut.parley"
{ head -c 400000 "$WORK/a.parley"; printf '\377'; tail -c +400002 "$WORK/a.parley"; } >"$WORK/bad.parley"
refused "so is one with a changed byte" "is damaged" "$PARLEY_BIN" restore "$WORK/bad.parley" --name n1 --data-dir "$WORK/none"
refused "and what is none" "has no backup header" "$PARLEY_BIN" backup verify "$0"
refused "a name that old nodes would take for theirs is refused" "choose another --cluster-name" \
    "$PARLEY_BIN" restore "$WORK/a.parley" --name n1 --data-dir "$WORK/none" --cluster "$(cluster)"

get -X PUT "$(url 1)/kv/order" -d changed >/dev/null
end KILL 1; end KILL 2
refused "a folder with data stays as it is" "contains data of node n2" \
    "$PARLEY_BIN" restore "$WORK/a.parley" --name n2 --data-dir "$WORK/n2" --cluster-name other
check "without a quorum there is still one" take --stale --timeout 3s "$WORK/last.parley"
end KILL 3
files() { (cd "$WORK" && find n1 n3 -type f -exec sha256sum {} + | sort); }
before=$(files)
said=$("$PARLEY_BIN" recover "$WORK/n1" "$WORK/n3" --backup "$WORK/left.parley")
same "the folders stay as they are" "$before" "$(files)"
check "two folders of three have everything" grep -q "2 of 3 members are here: everything" <<<"$said"
said=$("$PARLEY_BIN" recover "$WORK/n2")
check "one may not, and says so" grep -q "1 of 3 members is here: the last writes may have reached only the other nodes" <<<"$said"
refused "what is no data folder is refused" "is not a node's data directory" "$PARLEY_BIN" recover "$WORK"

# holds NAME: the new cluster has what the backup held, and a history of its own
holds() {
    same "$1 has the keys" paid "$(get "$(url 1)/kv/order")"
    same "and large ones" 1000000 "$(get "$(url 1)/kv/large" | wc -c)"
    check "keys with a ttl go on" is_value "$(get "$(url 1)/kv/short?meta" | jq -r .lease)"
    same "so do locks" me "$(get "$(url 1)/locks/deploy" | jq -r .holder.owner)"
    same "and queues" hello "$(get -X POST "$(url 1)/queues/mail/receive")"
    check "a watch from before is told at once" grep -q compacted <<<"$(curl -sN -m 3 "$(url 1)/watch?prefix=&from=$((known + 1))" || true)"
}
NODES=1
rm -rf "$WORK/n1"
check "a cluster of one is made of it" "$PARLEY_BIN" restore "$WORK/a.parley" --name n1 --data-dir "$WORK/n1"
start 1
wait_ready
holds "it"
end KILL 1

rm -rf "$WORK/n1"
check "its keys can be had as they were before" "$PARLEY_BIN" restore "$WORK/a.parley" --at "$then" --name n1 --data-dir "$WORK/n1"
start 1
wait_ready
same "then" "made 404 hello" "$(get "$(url 1)/kv/order") $(status "$(url 1)/kv/large") $(get -X POST "$(url 1)/queues/mail/receive")"
end KILL 1
check "the help describes both directions of --at" grep -q "restores all state.*rolls back only the keys" \
    <<<"$("$PARLEY_BIN" restore --help | tr -s ' \n' ' ')"
refused "but not as they will be" "use a later backup" "$PARLEY_BIN" restore "$WORK/a.parley" --at 2200-01-01T00:00:00Z --name n1 --data-dir "$WORK/none"
refused "nor before the first write" "no key had been written" "$PARLEY_BIN" restore "$WORK/a.parley" --at 2020-01-01T00:00:00Z --name n1 --data-dir "$WORK/none"
refused "nor at no time" "is not a time such as" "$PARLEY_BIN" restore "$WORK/a.parley" --at noon --name n1 --data-dir "$WORK/none"

rm -rf "$WORK/n1"
"$PARLEY_BIN" restore "$WORK/left.parley" --name n1 --data-dir "$WORK/n1" >/dev/null
start 1
wait_ready
same "what was left has the last write" changed "$(get "$(url 1)/kv/order")"
end KILL 1

mkdir "$WORK/kept"
touch "$WORK/kept/2026-01-01T000000.7-1."{n1,n2}.parley.part
start 1 --backup-to "$WORK/kept" --backup-every 1s --backup-keep 2
wait_ready
kept() { { ls "$WORK"/kept/*.n1.parley 2>/dev/null || true; } | sort; }
for write in 1 2 3 4; do
    before=$(kept | tail -1)
    get -X PUT "$(url 1)/kv/order" -d "kept $write" >/dev/null
    newer() { differs "${before:-none}" "$(kept | tail -1)"; }
    check "backup $write is kept" within 10 newer
done
same "and the two newest stay" 2 "$(kept | wc -l)"
same "what a killed node had begun goes, but not another one's" 2026-01-01T000000.7-1.n2.parley.part "$(cd "$WORK/kept" && ls ./*.part | cut -c3-)"
"$PARLEY_BIN" restore "$(kept | tail -1)" --name n1 --data-dir "$WORK/again" >/dev/null
before=$(kept | tail -1)
check "an idle store's backup is renewed" within 10 newer
end KILL 1

start 1 --backup-to "$WORK/hourly" --backup-every 60s
wait_ready
hourly() { compgen -G "$WORK/hourly/*.parley" >/dev/null; }
check "a backup is there soon after the start" within 20 hourly
get -X PUT "$(url 1)/kv/order" -d between >/dev/null
sleep 1.1; between=$(date -u +%FT%T.%3NZ); sleep 0.1
get -X PUT "$(url 1)/kv/order" -d later >/dev/null
copied() { grep -qs later "$WORK"/hourly/*.changes; }
check "and what changes after it is copied, too" within 10 copied
full=$(ls "$WORK"/hourly/*.parley)
rm -rf "$WORK/again"
"$PARLEY_BIN" restore "$full" --at "$between" --name n1 --data-dir "$WORK/again" >/dev/null
refused "with that one can't go beyond it" "its incremental files end at" \
    "$PARLEY_BIN" restore "$full" --at 2200-01-01T00:00:00Z --name n1 --data-dir "$WORK/none"
end KILL 1
mv "$WORK/n1" "$WORK/n1.before"; mv "$WORK/again" "$WORK/n1"
start 1
wait_ready
same "any moment between two backups can be had" between "$(get "$(url 1)/kv/order")"
end KILL 1

# Without --backup-to for so long that the log is cut: only another backup has what is missing then.
mv "$WORK/n1" "$WORK/n1.restored"; mv "$WORK/n1.before" "$WORK/n1"
start 1
wait_ready
copied=$(get "$(url 1)/raft" | jq .last_index)
for i in $(seq 100); do echo "$(url 1)/kv/filling"; done >"$WORK/urls"
head -c 1000000 /dev/zero | tr '\0' f >"$WORK/filling"
xargs curl -fsS -m 60 -o /dev/null -X PUT --data-binary "@$WORK/filling" <"$WORK/urls" >/dev/null
for i in 1 2; do # it goes back to the older of two snapshots
    get -X PUT "$(url 1)/kv/filling" -d "$i" >/dev/null
    get -m 60 -X POST "$(url 1)/snapshots" >/dev/null
done
is_cut() { [ "$(get "$(url 1)/raft" | jq .first_index)" -gt "$copied" ]; }
check "the log is cut" within 20 is_cut
end TERM 1
start 1 --backup-to "$WORK/hourly" --backup-every 60s
wait_ready
another() { [ "$(compgen -G "$WORK/hourly/*.parley" | wc -l)" -gt 1 ]; }
check "then there is another backup" within 30 another
get -X PUT "$(url 1)/kv/order" -d resumed >/dev/null
resumed() { grep -qs resumed "$WORK"/hourly/*.changes; }
check "and changes are copied again" within 30 resumed
end KILL 1
start 1 --backup-to "$WORK/left.parley/none" --backup-every 1s
wait_ready
check "a folder that can't be is told" within 15 grep -q "no backup in .*left.parley/none" "$WORK/n1.log"
same "by a metric, too" "parley_backup_failed 1" "$(get "$(url 1)/metrics" | grep '^parley_backup_failed')"
end KILL 1

NODES="1 2 3"
rm -rf "$WORK"/n?
for i in $NODES; do
    "$PARLEY_BIN" restore "$WORK/a.parley" --name "n$i" --data-dir "$WORK/n$i" --cluster "$(cluster)" --cluster-name second >/dev/null
done
start_all --cluster-name second
wait_ready
holds "a cluster of three"
same "it takes writes" 201 "$(status -X PUT "$(url 2)/kv/new" -d x)"
end KILL 3
rm -rf "$WORK/n3"
start 3 --cluster-name second
has_all() { [ "$(status "$(url 3)/readyz/vote")" = 200 ] && [ "$(curl -s "$(url 3)/kv/new?consistency=stale")" = x ]; }
check "and gives a node that lost its disk everything again" within 20 has_all
