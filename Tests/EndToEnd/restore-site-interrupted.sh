#!/usr/bin/env bash
# The site is lost while a restored namespace is being copied, before its new group has a backup.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
backups=$WORK/backups
parley() { "$PARLEY_BIN" "$@" --endpoints "$(endpoints)" --timeout 60s </dev/null; }
restore() {
    "$PARLEY_BIN" restore "$backups" --name "n$1" --data-dir "$WORK/n$1" --cluster "$(cluster)" --cluster-name second "${@:2}"
}
start_all --backup-to "$backups" --backup-every 1m
wait_ready
parley ns create orders >/dev/null
head -c 1000000 /dev/urandom >"$WORK/value"
get -m 120 -X PUT "$(url 1)/ns/orders/kv/k[1-150]" --data-binary "@$WORK/value" >/dev/null
time=$(date -u +%FT%T.%3NZ)
get -m 120 "$(url 1)/ns/orders/restore" --json "{\"at\":\"$time\",\"confirm\":\"orders\"}" >/dev/null
until=$((SECONDS + 60))
while [[ $(get "$(url 1)/ns/orders/restore") != *'"state":"copying"'* && $SECONDS -lt $until ]]; do sleep 0.05; done
# The new catalogue reaches the backups at once.
sleep 0.3
end_all
rm -r "$WORK"/n[123]

check "the restore of the site names the namespace and the steps" \
    grep -q "add --without-namespace orders.*parley ns restore orders --from $backups --at $time" <<<"$(restore 1 2>&1 || true)"
for i in $NODES; do check "the first step restores n$i" restore "$i" --without-namespace orders; done
start_all --cluster-name second --backup-to "$backups" --backup-every 1m
wait_ready
check "the second restores the namespace" parley ns restore orders --from "$backups" --at "$time"
same "with all keys" 150 "$(get "$(url 1)/ns/orders/kv?count" | jq .count)"
