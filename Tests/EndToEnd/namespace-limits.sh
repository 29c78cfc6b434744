#!/usr/bin/env bash
# A namespace's size limit on all three APIs, with shards and across a restart; and a namespace that does not fit.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
P=$(url 1)
ETCD=127.0.0.1:$((PORT + 10))
CONSUL=127.0.0.1:$((PORT + 11))
parley() { "$PARLEY_BIN" "$@" --endpoints "$P" --timeout 30s; }
serve() {
    start 1 --memory-limit 128MiB --listen-etcd "orders=$ETCD" --listen-consul "orders=$CONSUL"
    wait_ready
}
put() { status -X PUT "$1" --data-binary "@$WORK/value" "${@:2}"; }
is_stored() { [[ $(put "$@") == 20? ]]; }
head -c 50000 /dev/zero | tr '\0' x >"$WORK/value"
serve
within 20 parley ns create orders --max-bytes 1MiB >/dev/null

lease=$(get -X POST "$P/ns/orders/leases?ttl=5m" | jq -r .id)
register() { status -X PUT "$P/ns/orders/services/web/a" --json '{"address":"127.0.0.1","check":{"ttl_ms":300000}}'; }
register >/dev/null
stored=0
while [ $stored -lt 40 ] && is_stored "$P/ns/orders/kv/k$stored"; do stored=$((stored + 1)); done
same "writes stop at the limit" 20 $stored
same "on the Consul port too" 507 "$(put "$CONSUL/v1/kv/more")"
check "and on the etcd port" grep -q 'database space exceeded' \
    <<<"$(curl -s -m 10 "$ETCD/v3/kv/put" -d "{\"key\":\"bW9yZQ==\",\"value\":\"$(base64 -w0 "$WORK/value")\"}")"
same "renewals, overwrites and other namespaces work" "200 200 201" \
    "$(status -X POST "$P/ns/orders/leases/$lease/renew") $(put "$P/ns/orders/kv/k0") $(put "$P/kv/k")"
check "the doctor names the namespace" grep -q 'orders has reached its size limit' <<<"$(get "$P/doctor")"
check "and a metric counts it" grep -qx 'parley_namespaces_full 1' <<<"$(get "$P/metrics")"
get -X POST "$P/ns/orders/snapshots" >/dev/null
end KILL 1
serve
same "the limit survives a restart" 507 "$(put "$P/ns/orders/kv/more")"
for k in $(seq 40); do put "$P/ns/orders/kv/k0?prev" -H "Idempotency-Key: swap$k"; done >/dev/null
get -X DELETE "$P/ns/orders/kv?prefix=k1" >/dev/null
check "a deletion frees space, whatever responses are cached" is_stored "$P/ns/orders/kv/more"
parley ns set orders --max-bytes 64KiB >/dev/null
is_rejected() { [ "$(status -X POST "$P/ns/orders/leases?ttl=1s")" = 507 ]; }
check "the limit can be lowered below the size" within 10 is_rejected
same "a repeated registration still works" 200 "$(register)"

parley ns create carts --shards 4 --depth 1 --max-bytes 1MiB >/dev/null
for k in $(seq 18); do within 20 is_stored "$P/ns/carts/kv/ann/$k" || break; done
same "one shard can use what the others leave" 18 "$(get "$P/ns/carts/kv?count" | jq .count)"
for k in $(seq 30); do put "$P/ns/carts/kv/user$k/a"; done >/dev/null
check "all shards together keep the limit, but for one write each" [ "$(get "$P/ns/carts/kv?count" | jq .count)" -le 24 ]
parley ns set carts --max-bytes 0 >/dev/null
check "the limit can be removed" within 10 is_stored "$P/ns/carts/kv/user30/b"

PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
parley role set shop --allow 'admin=orders/*' >/dev/null
parley user set shop --role shop >/dev/null
token=$(parley token create --user shop)
parley auth enable >/dev/null
same "a tenant can't change its limit" 403 \
    "$(status -X PATCH "$P/ns/orders" -H "Authorization: Bearer $token" --json '{"max_bytes":0}')"
parley ns delete orders --confirm orders >/dev/null
same "a deletion takes the namespace's grants out of their roles" '[]' \
    "$(get -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$P/auth/roles/shop" | jq -c .grants)"

# 250 empty shards take about 22 MiB, which the node reports after a moment.
for n in $(seq 6); do
    parley ns create "big$n" --shards 250 >"$WORK/creation" 2>&1 || break
    sleep 2
done
check "a namespace that does not fit is rejected" grep -q 'does not fit on n1' "$WORK/creation"
