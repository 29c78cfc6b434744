#!/usr/bin/env bash
# A namespace is deleted while an etcd MoveLeader call is pending. Its replica must be freed, which closes its lock file.
# shellcheck source=../lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=../etcd-lib.sh
. "$(dirname "$0")/../etcd-lib.sh"
holds_lock() { [ -n "$(find "/proc/${PID[$source]}/fd" -lname '*/groups/*/lock*' 2>/dev/null)" ]; }
has_released_lock() { ! holds_lock; }

for i in $NODES; do start "$i" --listen-etcd "k=$(etcd_address "$i")" --election-timeout 1s; done
wait_ready
within 30 "$PARLEY_BIN" ns create k --endpoints "$(url 1)" >/dev/null
within 30 has_client_urls
source=$(get "$(url 1)/ns/k/leader" | jq -r '.name[1:]') root=$(leader)
for i in $NODES; do [ "$i" = "$source" ] || [ "$i" = "$root" ] || target=$i; done
AT=$(etcd_url "$source")
member=$(ctl member list | grep " n$target," | cut -d, -f1)
check "the replica holds its lock file" holds_lock

signal STOP "$target"
ctl put a b >/dev/null
ctl --command-timeout 5s move-leader "$member" >/dev/null 2>&1 &
transfer=$!
sleep 0.5
check "the transfer is pending" kill -0 "$transfer"
get -X DELETE "$(url "$source")/ns/k?confirm=k" >/dev/null
wait "$transfer" || true
signal CONT "$target"
check "the deleted replica is freed" within 20 has_released_lock
