#!/usr/bin/env bash
# Three nodes with 4 threads and TLS serve all APIs, and run namespaces on several event loops, under ThreadSanitizer. SANITIZED_BIN saves the build.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
scripts=$(cd "$(dirname "$0")" && pwd)
if [ -z "${SANITIZED_BIN:-}" ]; then
    swift build --package-path "$scripts/../.." --scratch-path "$scripts/../../.build-sanitized" --sanitize thread \
        --product parley
    SANITIZED_BIN=$scripts/../../.build-sanitized/debug/parley
fi
clang -shared -fPIC -o "$WORK/mutex.so" "$scripts/sanitized-mutex.c"
mkdir "$WORK/reports"

url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
export PARLEY_CA=$WORK/ca.crt CURL_CA_BUNDLE=$WORK/ca.crt
for i in $NODES; do
    "$PARLEY_BIN" certs "$WORK" --node "n$i=127.0.0.1" >/dev/null
    PARLEY_BIN=$SANITIZED_BIN LD_PRELOAD=$WORK/mutex.so TSAN_OPTIONS="log_path=$WORK/reports/race" \
        start "$i" --threads 4 --election-timeout 3s --tls-cert "$WORK/n$i.crt" --tls-key "$WORK/n$i.key" --tls-ca "$PARLEY_CA" \
        --listen-etcd "127.0.0.1:$((PORT + 9 + i))" --listen-consul "127.0.0.1:$((PORT + 19 + i))" --enable-faults \
        --listen-etcd "team=127.0.0.1:$((PORT + 29 + i))" --listen-consul "team=127.0.0.1:$((PORT + 39 + i))" \
        --listen-dns "127.0.0.1:$((PORT + 49 + i))" --dns-publish 'team/*' \
        --backup-to "$WORK/backups" --backup-every 20s --audit-log "$WORK/audit$i"
done
wait_ready
report() { "$PARLEY_BIN" bench report --duration 300ms --rounds 1 --keys 100 --timeout 60s --output "$WORK/report" "$@"; }
check "the native and etcd APIs serve writes and watches" \
    report mixed watch --watchers 30 --endpoints "$(endpoints)" --etcd "$(url 11),$(url 12)" --etcd-ca "$PARLEY_CA"
check "and multiplexed calls" report kubernetes --min-nodes 200 --max-nodes 200 --endpoints "$(url 11),$(url 12),$(url 13)"
same "the Consul API serves concurrent writes" 100 \
    "$(curl -s -m 60 -Z --parallel-max 10 -X PUT -d v "$(url 21)/v1/kv/k[1-100]" 2>/dev/null | grep -o true | wc -l)"
successes() { curl -s -m 60 -Z --parallel-max 5 -w '\nstatus %{http_code}\n' "$@" 2>/dev/null | grep -c '^status 20'; }
successes -X PUT -d w "$(url 1)/kv/k[1-500]" >/dev/null &
writer=$!
same "lists are rendered beside writes" 100 "$(successes "$(url 1)/kv?prefix=k&limit=[1-50]" "$(url 21)/v1/kv/k?recurse&n=[1-50]")"
for version in --http1.1 --http2; do
    same "and the gateway's, with $version" 50 "$(successes "$version" -d '{"key":"aw==","range_end":"bA=="}' "$(url 11)/v3/kv/range?n=[1-50]")"
done
same "and grants of locks" 50 "$(successes -X POST "$(url 1)/locks/l[1-50]/acquire")"
wait "$writer"
check "the history is linearizable" env -C "$WORK" "$PARLEY_BIN" check --endpoints "$(endpoints)" --duration 5s

parley() { PARLEY_ENDPOINTS=$(endpoints) "$PARLEY_BIN" "$@"; }
# Opening a replica takes longer here than the command line waits for a node.
call() { curl -sf -m 60 -o "$WORK/response" -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "${@:2}" "$(url 1)/$1"; }
is_ready() { call "ns/$1" && <"$WORK/response" json_holds '.state == "ready"'; }
observe() {
    for path in metrics doctor top ns/orders.0/metrics ns/orders.1/cluster members/n2/check-stop 'ns/orders/kv?prefix=bench/&limit=50'; do
        call "$path" || return
    done
}
PARLEY_AUTH_TOKEN=$(get -X POST "$(url 1)/auth/bootstrap" | jq -r .token)
export PARLEY_AUTH_TOKEN
parley limit set '*' --requests 100000 --connections 1000 --watches 1000 >/dev/null
call ns/orders -X PUT --json '{"shards": 3}'
call ns/carts -X PUT --json '{}'
call ns/team -X PUT --json '{}'
for name in orders carts team; do check "$name becomes ready" within 120 is_ready "$name"; done
"$PARLEY_BIN" bench put --endpoints "$(url 1)/ns/orders,$(url 2)/ns/orders" --connections 8 --keys 100 --duration 25s >/dev/null &
load=$!
parley lock --ns carts --ttl 60s held -- sleep 45 &
holder=$!
check "a namespace serves writes and watches" report watch --watchers 30 --endpoints "$(url 2)/ns/carts"
secured() { successes -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$@"; }
same "a namespace's Consul port serves" 50 \
    "$(secured -X PUT -d '{"Name":"web","Address":"10.0.0.1"}' "$(url 41)/v1/agent/service/register?n=[1-50]")"
same "and its etcd port" 52 \
    "$(secured --http2 -d '{"key":"aw=="}' "$(url 31)/v3/kv/put?n=[1-50]" --next -s -w '\nstatus %{http_code}\n' "$(url 31)/"{metrics,readyz})"
same "and DNS" 10.0.0.1 "$(dig +short +time=10 @127.0.0.1 -p $((PORT + 50)) web.service.team.ns.parley)"
check "the node reports on its busy replicas" observe
check "a namespace moves" call ns/carts -X PATCH --json '{"nodes": ["n2"]}'
check "its lock is kept" wait "$holder"
check "the shards serve writes meanwhile" wait "$load"
check "a namespace is deleted" call 'ns/carts?confirm=carts' -X DELETE
for i in $NODES; do
    end TERM "$i"
    same "n$i stops cleanly" 0 "$STATUS"
done
no_output "ThreadSanitizer reports nothing" find "$WORK/reports" -type f -exec head -n 80 {} +
