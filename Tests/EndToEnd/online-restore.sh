#!/usr/bin/env bash
# Restores namespaces into a running cluster with TLS and users: from the nodes' location, from files, and by upload.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
backups=$WORK/backups
start_secured --backup-to "$backups" --backup-every 1m
enable_authentication
cp "$WORK/root.token" "$WORK/admin.token"
act_as admin
api() { curl -sS -m 30 "${@:2}" "$(url 1)$1"; } # api PATH [OPTION...]
parley() { "$PARLEY_BIN" "$@" --endpoints "$(endpoints)" </dev/null; }
now() { date -u +%FT%T.%3NZ; }
contents() { parley export --ns "$1" | jq -cS '{key, value}' | sort | md5sum; }
fails_with() { # fails_with PATTERN ARGUMENT...
    if ! parley "${@:2}" >"$WORK/out" 2>&1 && grep -qE -- "$1" "$WORK/out"; then return; fi
    cat "$WORK/out"
    return 1
}

parley ns create orders >/dev/null
parley ns create carts --shards 2 --depth 1 >/dev/null
api '/ns/carts/kv/u[1-20]/item' -X PUT -d 1 >/dev/null
api /ns/orders/kv/a -X PUT -d before >/dev/null
parley queue send --ns orders mail hello >/dev/null
parley task add --ns orders resize '{}' >/dev/null
head -c 1400000 /dev/urandom >"$WORK/large"
for key in l1 l2; do api "/ns/orders/kv/$key" -X PUT --data-binary "@$WORK/large" >/dev/null; done
parley put plain root >/dev/null
parley backup "$WORK/archive" >/dev/null
parley backup --ns orders "$WORK/orders" >/dev/null
carts=$(contents carts)
time=$(now)
sleep 0.1

api /ns/carts/kv/u1/item -X PUT -d 2 >/dev/null
parley ns delete carts --confirm carts >/dev/null
check "a deleted namespace is restored to a time" parley ns restore carts --at "$time"
same "with its exact keys" "$carts" "$(contents carts)"
is_packed() { api /ns/carts | json_holds '.state == "ready" and ([.groups[].group] | unique | length) == 1'; }
check "its shards are packed into one group" within 30 is_packed
same "and keep their layout and replicas" "2 1 3" "$(api /ns/carts | jq -r '"\(.shards) \(.depth) \(.nodes | length)"')"
api /ns/carts/kv/u1/item -X PUT -d last >/dev/null
parley ns delete carts --confirm carts >/dev/null
check "and at once to its last state" parley ns restore carts
same "with its last write" last "$(api /ns/carts/kv/u1/item)"

revision=$(api /ns/orders/kv/a -X PUT -d after | jq .revision)
token=$(api '/ns/orders/locks/one/acquire?ttl=5s' -X POST | jq .token)
group=$(api /ns/orders | jq .group)
head -c 2000000 "$WORK/orders" >"$WORK/truncated"
check "a live namespace needs a confirmation" fails_with 'add --confirm orders' ns restore orders --from "$WORK/orders"
check "a missing file is an error" fails_with 'no such file' ns restore orders --from "$WORK/none" --confirm orders
check "a truncated one too" fails_with truncated ns restore orders --from "$WORK/truncated" --confirm orders
check "and another namespace's" fails_with "that of 'orders'" ns restore carts --from "$WORK/orders" --confirm carts
check "also in a dry run" fails_with "of 'orders', not" ns restore other --from "$WORK/orders" --dry-run
check "--ns is no target" fails_with 'does not apply' ns restore orders --ns carts --confirm orders
parley backup --ns carts.0 "$WORK/shard" >/dev/null
check "revert rejects another shard's file" fails_with "of 'carts.0', not" revert --ns carts.1 --all --from "$WORK/shard" --yes
check "and another namespace's" fails_with "of 'orders', not" revert --all --from "$WORK/orders" --yes
check "and accepts its own" parley revert --ns orders --all --from "$WORK/orders" --dry-run
check "a time outside the span is an error" fails_with backup_not_found ns restore orders --at 2020-01-01T00:00:00Z --confirm orders
check "default needs another name" fails_with --as ns restore default
same "a backup that can't fit is rejected" quota_exceeded \
    "$(api /ns/huge/restore --json '{"upload":true,"bytes":1000000000000000}' | jq -r .code)"
grant tenant 'admin=mine/*'
grant operator admin=cluster 'admin=mine/*'
for user in tenant operator; do
    act_as $user
    same "the $user can't copy another's backups" permission_denied \
        "$(api /ns/mine/restore --json '{"source":"orders"}' | jq -r .code)"
done
act_as admin
same "none of that has changed the namespace" "$group after" "$(api /ns/orders | jq .group) $(api /ns/orders/kv/a)"

api "/ns/orders/watch?key=a&from=$revision&wait=30s" -N >"$WORK/watch" &
watch=$!
api '/ns/orders/locks/held/acquire?hold&ttl=5m' -N -X POST >"$WORK/hold" &
within 10 grep -q token "$WORK/hold"
check "a file replaces a live namespace" parley ns restore orders --from "$WORK/orders" --confirm orders
check "which ends its holds at once" within 5 grep -q 'lease_not_found.*was restored' "$WORK/hold"
wait $watch || true
same "it has the old value" before "$(api /ns/orders/kv/a)"
check "and the large ones" cmp "$WORK/large" <(api /ns/orders/kv/l2)
time=$(now)
sleep 0.1
api /ns/orders/kv/a -X PUT -d mistake >/dev/null
check "its first write can be reverted" parley revert --ns orders --all --to "$time" --yes
same "to the restored value" before "$(api /ns/orders/kv/a)"
check "its queue is back" grep -q hello <(parley queue receive --ns orders mail)
same "and its task" resize "$(api /ns/orders/tasks | jq -r '.items[0].kind')"
check "revisions continue above the old ones" [ "$(api /ns/orders/kv/b -X PUT -d v | jq .revision)" -gt "$revision" ]
check "and fencing tokens" [ "$(api '/ns/orders/locks/two/acquire?ttl=5s&wait=20s' -X POST | jq .token)" -gt "$token" ]
same "a watcher must read again" compacted "$(api "/ns/orders/watch?key=a&from=$((revision + 1))&wait=1s" | jq -r .code)"
has_no_directory() { omits "^($group-|.*seed)" ls "$WORK"/n?/groups >/dev/null; }
check "the old replicas and all seeds are deleted" within 30 has_no_directory

check "default is restored from an archive under another name" parley ns restore default --from "$WORK/archive" --as copy
same "with its keys" root "$(api /ns/copy/kv/plain)"
grant reader read=copy/kv
same "and the cluster's current users" root "$(act_as reader && api /ns/copy/kv/plain)"
act_as admin

# Any node accepts the parts, and relays them to the node that loads them.
api /ns/parts/restore --json '{"upload":true,"source":"orders"}' >/dev/null
split -b 1000000 -d "$WORK/orders" "$WORK/part"
part() { curl -sS -m 30 -X PUT --data-binary "@$WORK/part0$1" "$(url "$2")/ns/parts/restore/0?offset=${1}000000&final=$3"; }
same "a part out of order names the offset" 0 "$(part 1 2 false | jq .offset)"
part 0 1 false >/dev/null
part 1 2 false >/dev/null
same "a repeated part is harmless" 2000000 "$(part 1 3 false | jq .received)"
part 2 3 true >/dev/null
is_done() { [ "$(api /ns/parts/restore | jq -r .state)" = 'done' ]; }
check "an upload with curl completes" within 30 is_done
same "with the data" before "$(api /ns/parts/kv/a)"
