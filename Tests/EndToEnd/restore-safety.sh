#!/usr/bin/env bash
# A restore returns the right data or refuses: after a clock step, lost files, an empty redeployment and a lost root
# replica. It gives no lock twice.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
backups=$WORK/backups
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)" </dev/null; }
write() { get -X PUT "$(url 1)/ns/$1/kv/$2" -d v >/dev/null; }
now() { sleep 0.05; date -u +%FT%T.%3NZ; sleep 0.05; }
is_saved() { says '^parley_backup_lag_seconds 0$' get "$(url 1)/metrics"; }
verifies() { "$PARLEY_BIN" backup verify "$backups" >/dev/null 2>&1; }
restore() { rm -rf "$WORK/restored"; "$PARLEY_BIN" restore "$@" --name n1 --data-dir "$WORK/restored"; }
keys_at() { parley ns restore orders --at "$1" --as copy --confirm copy >/dev/null 2>&1 && parley count --ns copy; }
set_clock() { echo "$1" >"$WORK/clock.new"; mv "$WORK/clock.new" "$WORK/clock"; sleep 3; }

echo +0 >"$WORK/clock"
# libfaketime changes the environment, in which the program could then not find its arguments.
printf '#!/bin/sh\nexec "%s" "$@"\n' "$PARLEY_BIN" >"$WORK/wrapper"
chmod +x "$WORK/wrapper"
PARLEY_BIN=$WORK/wrapper LD_PRELOAD=$(compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1') FAKETIME_TIMESTAMP_FILE=$WORK/clock FAKETIME_CACHE_DURATION=1 \
    FAKETIME_DONT_FAKE_MONOTONIC=1 start 1 --backup-to "$backups" --backup-every 24h --backup-incremental-every 1h
wait_ready
parley ns create orders >/dev/null
within 20 compgen -G "$backups/ns-orders/*.parley" >/dev/null
write orders a
before=$(now)
set_clock -2h
write orders b
during=$(now)
write orders c
set_clock +0
write orders d
after=$(now)
write orders e
same "a restore flushes the log, and finds the times around a clock step" "1 2 4" \
    "$(keys_at "$before") $(keys_at "$during") $(keys_at "$after")"
parley ns create sized >/dev/null
within 20 compgen -G "$backups/ns-sized/*.parley" >/dev/null
head -c 300000 /dev/urandom | get -X PUT "$(url 1)/ns/sized/kv/large" --data-binary @- >/dev/null
check "a plan counts the incremental files" within 20 says 'about (29|30)[0-9.]+ KiB' parley ns restore sized --dry-run
check "also if the command reads them" says 'about (29|30)[0-9.]+ KiB' parley ns restore sized --from "$backups" --dry-run
parley ns delete sized --confirm sized >/dev/null
parley compact --keep 0 --ns copy >/dev/null
compacted=$(now)
write copy mistake
check "a time after a compaction can be reverted to" parley revert --ns copy --all --to "$compacted" --yes
for name in copy default; do
    before=$(now)
    write "$name" mistake
    check "a revert of $name from the backups flushes the log" says 'reverted 1 key' \
        parley revert --ns "$name" --all --from "$backups" --to "$before" --yes
done
end TERM 1

start 1 --backup-to "$backups" --backup-incremental-every 1s
wait_ready
get -X POST "$(url 1)/ns/orders/leases?id=early&ttl=10m" >/dev/null
before=$(now)
get -X POST "$(url 1)/ns/orders/locks/job/acquire?lease=early" >/dev/null
parley ns restore orders --at "$before" --confirm orders >/dev/null 2>&1
same "an earlier lease cannot be renewed" lease_not_found "$(curl -s -X POST "$(url 1)/ns/orders/leases/early/renew" | jq -r .code)"
same "and its lock is not granted again" lock_held "$(curl -s -X POST "$(url 1)/ns/orders/locks/job/acquire" | jq -r .code)"
get -X DELETE "$(url 1)/ns/orders/leases/early" >/dev/null
check "until its holder has given it up" get -X POST "$(url 1)/ns/orders/locks/job/acquire"

parley ns create held >/dev/null
within 20 compgen -G "$backups/ns-held/*.parley" >/dev/null
before=$(now)
get -X PUT "$(url 1)/ns/held/kv/owner?if_absent&ttl=8s" -d first >/dev/null
parley ns restore held --at "$before" --confirm held >/dev/null 2>&1
same "a key that serves as a lock is delayed too" lock_held \
    "$(curl -s -X PUT "$(url 1)/ns/held/kv/owner?if_absent&ttl=8s" -d second | jq -r .code)"
same "also in a dry run" lock_held "$(curl -s "$(url 1)/ns/held/txn?dry_run" \
    --json '{"if":[{"key":"owner","absent":true}],"then":[{"put":{"key":"owner","value":"second","ttl":"8s"}}]}' | jq -r .code)"
check "and lease hold waits for it" "$PARLEY_BIN" lease hold --endpoints "$(url 1)" --ns held --ttl 2s --put owner=second -- true
parley ns delete held --confirm held >/dev/null

check "the location is verified" within 20 verifies
check "but not one namespace's subdirectory" exits_with 1 "$PARLEY_BIN" backup verify "$backups/ns-orders"
check "whose restore warns" says 'subdirectory of the namespace orders' restore "$backups/ns-orders"
# A deletion is not atomic, and fails if the node adds a file meanwhile.
mv "$backups/ns-orders" "$WORK/lost"
check "lost files are noticed" within 30 grep -q 'vanished from .*ns-orders' "$WORK/n1.log"
check "and replaced" within 30 verifies
write orders f
get -X POST "$(url 1)/leases?id=long&ttl=10m" >/dev/null
before=$(now)
get -X POST "$(url 1)/locks/site/acquire?lease=long" >/dev/null
within 20 is_saved
original=$(get "$(url 1)/cluster" | jq -r .history)
end KILL 1
cp -r "$backups" "$WORK/damaged"
truncate -s -1 "$WORK"/damaged/ns-orders/*.changes
check "a damaged file fails the verification" exits_with 1 "$PARLEY_BIN" backup verify "$WORK/damaged"

"$PARLEY_BIN" recover "$WORK/n1" --backup "$WORK/recovered" >/dev/null
check "a recovery includes the namespaces" says 'namespace orders: 6 keys' restore "$WORK/recovered"

find "$WORK/n1" -mindepth 1 -maxdepth 1 ! -name groups -exec rm -r {} +
start 1
wait_ready
end TERM 1
start 1 --backup-to "$backups"
wait_ready
parley ns create new --shards 8 >/dev/null
same "a new cluster adopts no old replica" "0 2" "$(parley count --ns new) $(grep -c 'replica of another history' "$WORK/n1.log")"
check "its doctor reports the other history" within 20 says "backup_location_shared.*$original" get "$(url 1)/doctor"
check "and so does its log" within 5 grep -q "another history ($original)" "$WORK/n1.log"
end TERM 1
check "a restore asks which one to take" says "--history ID: .*$original" restore "$backups"
check "so does a verification" says "--history ID: .*$original" "$PARLEY_BIN" backup verify "$backups"
check "a restore takes the given one" says 'namespace orders: 6 keys' restore "$backups" --history "$original"
check "a secret key is not repeated" omits QQQQ sh -c '"$@" 2>&1; true' - "$PARLEY_BIN" backup list "$backups" AGE-SECRET-KEY-1QQQQ

NODES="1 2 3"
rm -r "$WORK/n1"
for i in $NODES; do
    "$PARLEY_BIN" restore "$backups" --history "$original" --at "$before" --assume-idle --name "n$i" --data-dir "$WORK/n$i" \
        --cluster "$(cluster)" --cluster-name second >/dev/null 2>&1
done
start_all --cluster-name second
wait_ready
same "a restored site delays only a long lock that was taken after that time" "409 200" \
    "$(status -X POST "$(url 2)/locks/site/acquire") $(status -X POST "$(url 2)/locks/other/acquire")"
