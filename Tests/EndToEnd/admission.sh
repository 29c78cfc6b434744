#!/usr/bin/env bash
# One table of admission rules, run against the native, etcd and Consul ports of a namespace and against its relay.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES="1 2"
etcd=$((PORT + 50)) consul=$((PORT + 30))
start 1 --enable-faults --listen-etcd "shop=127.0.0.1:$etcd" --listen-consul "shop=127.0.0.1:$consul"
start 2
wait_ready
export PARLEY_ENDPOINTS
PARLEY_ENDPOINTS=$(url 1)
has_level() { [ "$(get "$(url "$1")/cluster" | jq .level)" -ge 4 ]; }
within 30 has_level 1
within 30 has_level 2
"$PARLEY_BIN" ns create shop --nodes n1 >/dev/null
within 30 get -o /dev/null -X PUT "http://127.0.0.1:$consul/v1/kv/ready"
PARLEY_AUTH_TOKEN=$(get -X POST "$(url 1)/auth/bootstrap" | jq -r .token)
export PARLEY_AUTH_TOKEN
"$PARLEY_BIN" role set app --allow read,write,watch=shop/kv:app/\* --allow read,acquire=shop/leases \
    --allow read,write=shop/services --allow read,watch,acquire=shop/locks >/dev/null
relayed_watch=(curl -s -o /dev/null -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$(url 2)/ns/shop/watch?key=k")
"${relayed_watch[@]}" -m 60 -D "$WORK/early-head" &
early_watch=$!
within 30 grep -qs ' 200' "$WORK/early-head"
get -o /dev/null -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" -X PUT "$(url 1)/auth?enabled=true"
"$PARLEY_BIN" limit set '*' --watches 1 >/dev/null
is_limited() { [ "$("${relayed_watch[@]}" -m 1 -w '%{http_code}')" = 429 ]; }
check "a relayed watch counts for its user once authentication is enabled" within 20 is_limited
kill "$early_watch"
get -o /dev/null -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" -X DELETE "$(url 1)/auth/limits/%2A"

run_rules() { python3 "$(dirname "$0")/admission_rules.py" "$PORT" "$etcd" "$consul" $((PORT + 1)) >"$WORK/results"; }
check "the whole table runs" run_rules
while IFS=$'\t' read -r rule expected actual; do same "$rule" "$expected" "$actual"; done <"$WORK/results"

admin() { get -m 30 -o /dev/null -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$@"; }
for suffix in 1 2; do admin -X PUT "$(url 1)/ns/shop/kv/long/$(printf '%060000d' "$suffix")" -d v; done
check "the relay passes on the cursor of a long key" admin "$(url 2)/ns/shop/kv?prefix=long/&limit=1"

# The slow disk keeps both writes in flight until the signal.
are_pending() { get "$(url 1)/ns/shop/metrics" | awk '$1 == "parley_requests_pending" && $2 >= 2 { n++ } END { exit !n }'; }
admin -X POST "$(url 1)/faults/nodes/n1/disk?delay=1s&ttl=60s"
admin "http://127.0.0.1:$etcd/v3/kv/put" -d '{"key":"YQ=="}' &
etcd_write=$!
admin -X PUT "http://127.0.0.1:$consul/v1/kv/last" &
consul_write=$!
within 10 are_pending
kill -TERM "${PID[1]}"
check "a graceful stop completes a write on the namespace's etcd port" wait "$etcd_write"
check "and one on its Consul port" wait "$consul_write"
