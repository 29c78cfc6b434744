#!/usr/bin/env bash
# A node without a replica relays requests, streams and holds. A hold survives its replica, and is released only when
# its client disconnects.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
up() { if [ "$1" -le 3 ]; then start "$1"; else start "$1" --join "$(url 1)" --as host; fi; }
parley() { PARLEY_ENDPOINTS=${AT:-$(url 1)} "$PARLEY_BIN" "$@"; }
call() { curl -s -m 15 "$@"; }
header() { curl -s -m 15 -o /dev/null -w "%header{$1}" "${@:2}"; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
is_placed() { [ "$(call "$(url 1)/ns/a" | jq -r '.state + " " + (.nodes | join(","))')" = "ready $1" ]; }
hold() { # hold NODE LOCK TTL: its stream goes to $WORK/LOCK, and its curl is PID[99]
    curl -sN -X POST "$(url "$1")/ns/a/locks/$2/acquire?owner=me&ttl=$3&hold&on_disconnect=revoke" >"$WORK/$2" &
    PID[99]=$!
    within 10 grep -qs renewed_at "$WORK/$2"
    token=$(head -1 "$WORK/$2" | jq .token)
}
is_held() { [ "$(status "$(url "${2:-1}")/ns/a/locks/$1/check?token=$token")" = 200 ]; }
is_free() { [ "$(call "$(url 1)/ns/a/locks/$1/check?token=$token" | jq -r .code)" = fence_stale ]; }
has_lines() { [ "$(wc -l <"$WORK/$1")" -ge "$2" ]; }
# Four renewals take longer than the lease lasts without one.
stays_held() { within 20 has_lines "$1" $(($(wc -l <"$WORK/$1") + 4)) && ! grep -q error "$WORK/$1" && is_held "$@"; }
relays_nothing() { call "$(url "$1")/metrics" | grep -qx 'parley_relayed_requests 0'; }
has_waiters() { [ "$(call "$(url 1)/ns/a/locks/$1" | jq .queue_length)" = "$2" ]; }

for i in 1 2 3; do up "$i"; done
wait_ready
for i in 4 5 6; do up "$i" && within 30 is_ready "$i"; done
parley ns create a --nodes n4,n5,n6 >/dev/null
A=$(url 1)/ns/a

same "a write is relayed" 201 "$(status -X PUT "$A/kv/k" -H 'Content-Type: text/x-note' -d v)"
same "and a read, with its headers" "v text/x-note" "$(call "$A/kv/k") $(header Content-Type "$A/kv/k")"
same "the response names the replicas" 3 "$(header Parley-Replicas "$A/kv/k" | grep -o /ns/a | wc -l)"
same "HEAD has the length" 1 "$(header Content-Length -I "$A/kv/k")"
same "a PUT without a body is still an error" 411 "$(status -X PUT "$A/kv/k")"
same "redirect=1 redirects instead" 307 "$(status -X PUT "$A/kv/k?redirect=1" -d v)"
head -c 1500000 /dev/urandom >"$WORK/large"
for i in $(seq 12); do call -X PUT "$A/kv/large/$i" --data-binary "@$WORK/large" >/dev/null; done
check "a large value is intact" cmp "$WORK/large" <(call "$A/kv/large/1")
same "as is an export to a slow client" 12 "$(call --limit-rate 16M -H 'Accept: application/x-ndjson' "$A/kv?prefix=large/" | jq -r .key | wc -l)"
check "and a backup" parley backup --ns a "$WORK/backup"
call -X DELETE "$A/kv?prefix=large/" >/dev/null
(sleep 0.5; call -X POST "$(url 2)/ns/a/queues/q" -d late >/dev/null) &
call -X PUT "$A/queues/q" --json '{}' >/dev/null
same "a long poll waits" late "$(call -X POST "$A/queues/q/receive?wait=10s")"

hold 1 plain 1m
curl -s -X POST "$A/locks/plain/acquire?owner=other&wait=1m" >/dev/null &
PID[98]=$!
within 5 has_waiters plain 1
end TERM 98
check "a waiter that disconnects loses its place" within 5 has_waiters plain 0
end TERM 99
check "a holder that disconnects releases its lock" within 5 is_free plain
check "and nothing is left of either" within 5 relays_nothing 1

for signal in KILL TERM STOP; do
    hold 1 "$signal" 4s
    victim=$(header Parley-Node "$A/kv/k" | tr -d n)
    if [ "$signal" = STOP ]; then signal STOP "$victim"; else end "$signal" "$victim"; fi
    check "a hold survives SIG$signal of its replica" stays_held "$signal"
    if [ "$signal" = STOP ]; then signal CONT "$victim"; else up "$victim"; fi
    end TERM 99
    check "and is still released on a disconnect" within 2 is_free "$signal"
    within 30 is_ready "$victim"
done

hold 1 between 1m
victim=$(header Parley-Node "$A/kv/k" | tr -d n)
end KILL "$victim"
sleep 0.05
end TERM 99
check "a holder that disconnects between two replicas releases its lock" within 10 is_free between
up "$victim"
within 30 is_ready "$victim"

hold 2 orphan 1m
end KILL 2
sleep 1
check "the death of the relaying node does not free a lock" is_held orphan
up 2

hold 4 direct 4s
parley ns set a --nodes n1,n5,n6 >/dev/null
within 30 is_placed n1,n5,n6
check "a hold survives the move of its own node's replica" stays_held direct
parley ns set a --nodes n1,n2,n3 >/dev/null
within 30 is_placed n1,n2,n3
check "and the move of the next one" stays_held direct
same "its stream has one response and whole lines" 1 "$(jq -s 'map(select(.renewed_at | not)) | length' "$WORK/direct")"
parley ns delete a --confirm a >/dev/null
check "deleting the namespace ends it with an error" within 10 grep -q error "$WORK/direct"

parley ns create b --nodes n6 >/dev/null
call -X PUT "$(url 1)/ns/b/kv/k" -d v >/dev/null
curl -sN "$(url 5)/ns/b/watch" >/dev/null &
sleep 0.3
end TERM 5
same "a node that relays a stream stops cleanly" 0 "$STATUS"
end KILL 6
same "a write that reaches no replica is not applied" "namespace_unavailable no" \
    "$(call -X PUT "$(url 1)/ns/b/kv/k?timeout=500ms" -d v | jq -r '.code + " " + .applied')"
