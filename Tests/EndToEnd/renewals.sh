#!/usr/bin/env bash
# A client that keeps renewing keeps its lease: after an outage, under a rate limit and when its node stops.
# A dead client's lease expires, also during leader changes and behind a hung relay.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
P=$(url 1) ETCD=$(url 11)/v3 CONSUL=$(url 21)/v1
up() { start "$1" --listen-etcd "127.0.0.1:$((PORT + 9 + $1))" --listen-consul "127.0.0.1:$((PORT + 19 + $1))"; }
parley() { PARLEY_ENDPOINTS=$P "$PARLEY_BIN" "$@"; }
post() { get -X POST -H 'Accept: application/json' "$@"; }
succeeds() { get -o /dev/null "$@"; }
has_status() { [ "$(status "${@:2}")" = "$1" ]; }
has_level() { [ "$(get "$P/cluster" | jq .level)" -ge 4 ]; }
hold() { # hold URL: sets `token`
    rm -f "$WORK/hold"
    curl -sN -X POST "$1&hold" >"$WORK/hold" &
    PID[99]=$!
    within 10 grep -qs renewed_at "$WORK/hold"
    token=$(head -1 "$WORK/hold" | jq .token)
}

for i in $NODES; do up "$i"; done
wait_ready
within 20 has_level
parley ns create shared >/dev/null
parley ns create single --nodes n1 >/dev/null

hold "$P/locks/patient/acquire?ttl=1m"
succeeds -X PUT "$P/queues/q" --json '{}'
succeeds "$P/queues/q" -d message
parley task add k 1 --claim-time 6s >/dev/null
claim=$(post "$P/tasks/claim?worker=w" | jq -r 'first(.. | objects | select(.token)) | "\(.id)/heartbeat?token=\(.token)"')
receipt=$(post "$P/queues/q/receive?visibility=6s" | jq -r 'first(.. | .receipt? // empty)')
session=$(get -X PUT "$CONSUL/session/create" -d '{"TTL":"3s"}' | jq -r .ID)
for base in "$P" "$P/ns/shared"; do succeeds -X POST "$base/leases?ttl=6s&id=live"; done
succeeds -X POST "$P/leases?ttl=6s&id=dead"
for i in 2 3; do signal STOP "$i"; done
sleep 7
for i in 2 3; do signal CONT "$i"; done
for base in "$P" "$P/ns/shared"; do within 20 succeeds -X PUT "$base/kv/back" -d 1; done
check "a lease outlasts an outage" succeeds -X POST "$P/leases/live/renew"
check "also in a namespace" succeeds -X POST "$P/ns/shared/leases/live/renew"
check "as does a Consul session" succeeds -X PUT "$CONSUL/session/renew/$session"
check "a task's claim" succeeds -X POST "$P/tasks/$claim"
check "and a message's visibility timeout" succeeds -X POST "$P/queues/q/extend?receipt=$receipt&visibility=6s"
check "a hold waits for the quorum while its TTL allows" omits error cat "$WORK/hold"
check "and stays connected" kill -0 "${PID[99]}"
end TERM 99
expires_under_new_leader() {
    status -X POST "$P/leader/transfer" >/dev/null
    has_status 404 "$P/leases/dead"
}
check "a dead client's lease expires during leader changes" within 12 expires_under_new_leader

hold "$(url 2)/locks/moving/acquire?ttl=1m"
end TERM 2
check "a node that stops leaves a held lock to its holder" within 5 succeeds -X POST "$P/locks/moving/renew?token=$token"
up 2
wait_ready

hold "$(url 2)/ns/single/locks/live/acquire?ttl=3s"
live=$token
PID[98]=${PID[99]}
hold "$(url 3)/ns/single/locks/dead/acquire?ttl=3s"
signal STOP 3
end TERM 99
check "a lock expires behind a hung relay" within 15 has_status 412 "$P/ns/single/locks/dead/check?token=$token"
signal CONT 3
check "but not behind a running one" succeeds "$P/ns/single/locks/live/check?token=$live"

PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
session=$(get -X PUT "$CONSUL/session/create" -d '{"TTL":"60s"}' | jq -r .ID)
succeeds -X PUT "$CONSUL/kv/lock?acquire=$session"
succeeds -X PUT "$CONSUL/agent/service/register" -d '{"Name":"web","Check":{"TTL":"60s"}}'
succeeds -X PUT "$P/services/web/a" --json '{"address":"127.0.0.1","check":{"ttl_ms":60000}}'
succeeds "$ETCD/lease/grant" -d '{"TTL":60,"ID":7}'
succeeds "$ETCD/kv/put" -d '{"key":"bXV0ZXg=","lease":7}'
succeeds -X PUT "$P/workers/known?ttl=1m"
succeeds -X PUT "$P/kv/alive?ttl=1m" -d yes
parley limit set '*' --bytes 10KiB >/dev/null
head -c 1000000 /dev/zero | succeeds -X PUT "$P/kv/large" --data-binary @-
same "a client over its rate limit can't register a worker" 429 "$(status -X PUT "$P/workers/new?ttl=1m")"
same "or delete data" 429 "$(status "$ETCD/kv/deleterange" -d '{"key":"bGFyZ2U="}')"
same "or acquire a lock" 429 "$(status -X PUT "$CONSUL/kv/other?acquire=$session")"
same "or change a key with a TTL" 429 "$(status -X PUT "$P/kv/alive?ttl=1m" -d no)"
check "but can renew a worker" succeeds -X PUT "$P/workers/known?ttl=1m"
check "renew a key" succeeds -X PUT "$P/kv/alive?ttl=1m" -d yes
check "pass a check" succeeds -X POST "$P/services/web/a/pass"
same "renew an etcd lease" 60 "$(get "$ETCD/lease/keepalive" -d '{"ID":7}' | jq -r .result.TTL)"
check "release an etcd mutex" succeeds "$ETCD/kv/deleterange" -d '{"key":"bXV0ZXg="}'
for path in "session/renew/$session" agent/check/pass/service:web "kv/lock?release=$session" "session/destroy/$session"; do
    check "and call Consul's ${path%"$session"}" succeeds -X PUT "$CONSUL/$path"
done
