#!/usr/bin/env bash
# A grant is current when it is sent and says how long it is valid. A waiter lasts only as long as its client.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"

start_all
wait_ready
l=$(leader)
f=$((l % 3 + 1))
P=$(url "$l") Q=$(url "$f")
# Some requests end with their node.
post() { curl -s -m 60 -X POST "$@" || true; }
keyed() { post -H "Idempotency-Key: $1" -H 'Accept: application/json' "${@:2}"; }
milliseconds() { echo $((${EPOCHREALTIME/./} / 1000)); }
has_waiters() { [ "$(get "$P/locks/$1" | jq .queue_length)" = "$2" ]; }
has_arrivals() { [ "$(get "$P/barriers/$1" | jq .arrived)" = "$2" ]; }

get -o /dev/null -X PUT "$P/semaphores/s?permits=1"
get -o /dev/null -X PUT "$P/groups/g"
get -o /dev/null "$P/queues/q" -d message
get -o /dev/null "$P/tasks" --json '{"kind":"k","timeout_ms":3000}'
job=$(get "$P/jobs" --json '{"parts":[1],"timeout_ms":3000}' | jq -r .id)
grants=('locks/a/acquire?ttl=3s' 'elections/e/campaign?candidate=c&ttl=3s' 'semaphores/s/acquire?ttl=3s' 'leases?ttl=3s&id=named'
    'groups/g/join?worker=w&ttl=3s' 'queues/q/receive?visibility=3s' 'tasks/claim?worker=w' "jobs/$job/parts/claim?worker=w")
for i in "${!grants[@]}"; do
    first=$(keyed "key-$i" "$Q/${grants[i]}")
    same "${grants[i]} says how long it is valid" 3000 "$(jq .valid_ms <<<"$first")"
    same "and a prompt retry gets the same grant" "$first" "$(keyed "key-$i" "$P/${grants[i]}")"
done
sleep 4.5
get -o /dev/null -X POST "$P/leases?ttl=1m&id=named"
for i in "${!grants[@]}"; do
    same "a late retry of ${grants[i]} fails" grant_ended "$(keyed "key-$i" "$Q/${grants[i]}" | jq -r .code)"
done

for body in one two; do get -o /dev/null "$P/queues/batch" -d "$body"; done
receipt=$(keyed batch "$P/queues/batch/receive?max=2" | jq -r '.items[0].receipt')
get -o /dev/null -X POST "$P/queues/batch/ack?receipt=$receipt"
same "a retry gets only the messages that are still in flight" '["two"]' \
    "$(keyed batch "$Q/queues/batch/receive?max=2" | jq -c '.items | map(.body)')"

token=$(post "$P/locks/long/acquire?ttl=1m" | jq .token)
sent=$(milliseconds)
post "$Q/locks/long/acquire?ttl=3s&wait=1m" >"$WORK/long" &
waiter=$!
sleep 7
released=$(milliseconds)
post "$P/locks/long/release?token=$token" >/dev/null
wait "$waiter"
until=$((sent + $(jq .valid_ms "$WORK/long")))
check "a waiter outlasts its TTL, and gets at least half of one" [ "$until" -gt $((released + 1400)) ]
check "but no more than the lock has" [ "$until" -le $(($(milliseconds) + 3000)) ]

token=$(post "$P/locks/left/acquire?ttl=1m" | jq .token)
keyed cancelled -m 1 "$Q/locks/left/acquire?ttl=2m&wait=1m"
sleep 1
post "$P/locks/left/release?token=$token" >/dev/null
same "a client that has disconnected is passed over" next "$(post "$P/locks/left/acquire?owner=next&wait=15s" | jq -r .owner)"

get -o /dev/null "$P/tasks" --json '{"kind":"limited","timeout_ms":60000,"time_limit_ms":20000}'
claim=$(post "$Q/tasks/claim?worker=w&kinds=limited")
check "a claim is valid only until its time limit" json_holds '.valid_ms > 15000 and .valid_ms <= 20000' <<<"$claim"
sleep 1
check "and so is a heartbeat" json_holds '.valid_ms > 10000 and .valid_ms <= 19000' \
    <<<"$(post "$Q/tasks/$(jq -r .id <<<"$claim")/heartbeat?token=$(jq .token <<<"$claim")")"

get -o /dev/null -X PUT "$P/workers/brief?ttl=10s"
get -o /dev/null "$P/tasks" --json '{"kind":"registered"}'
check "a claim is valid only as long as its worker's registration" json_holds '.valid_ms > 5000 and .valid_ms <= 10000' \
    <<<"$(post "$Q/tasks/claim?worker=brief&kinds=registered")"

get -o /dev/null -X PUT "$P/groups/busy?partitions=2&revocation=10s"
lease=$(post "$P/groups/busy/join?worker=a&ttl=1m" | jq -r .lease)
post "$P/groups/busy/join?worker=b" >/dev/null
sleep 1
check "and a membership only until it must give up a partition" json_holds '.valid_ms > 4000 and .valid_ms <= 9000' \
    <<<"$(post "$P/groups/busy/join?worker=a&ttl=1m&lease=$lease")"

token=$(post "$P/locks/paused/acquire?ttl=1m" | jq .token)
post "$Q/locks/paused/acquire?ttl=2s&wait=1m" >"$WORK/paused" &
waiter=$!
within 10 has_waiters paused 1
signal STOP "$f"
post "$P/locks/paused/release?token=$token" >/dev/null
same "the waiter of a paused node is succeeded" next "$(post "$P/locks/paused/acquire?owner=next&wait=20s" | jq -r .owner)"
signal CONT "$f"
wait "$waiter"
check "and gets an error afterwards" json_holds '.code == "grant_ended" or .code == "outcome_unknown"' <"$WORK/paused"

wait_ready
token=$(post "$P/locks/db/acquire?ttl=1m" | jq .token)
lease=$(post "$P/leases?ttl=6s" | jq -r .id)
curl -sN "$P/leases/$lease/hold" >/dev/null &
PID[99]=$!
for terms in ttl=6s 'ttl=6s&hold' "lease=$lease"; do post "$Q/locks/db/acquire?wait=1m&$terms" >/dev/null & done
keyed gone "$Q/locks/db/acquire?wait=1m&ttl=6s" >/dev/null &
keyed left -m 1 "$P/locks/db/acquire?wait=1m&ttl=6s" >/dev/null &
keyed back "$Q/locks/db/acquire?owner=back&wait=1m&ttl=6s" >/dev/null &
post "$Q/barriers/b/arrive?member=gone&parties=2&wait=1m" >/dev/null &
within 10 has_waiters db 6
within 10 has_arrivals b 1
post "$P/locks/db/acquire?owner=later&wait=1m" >/dev/null &
within 10 has_waiters db 7
end KILL "$f"
keyed back "$P/locks/db/acquire?owner=back&wait=1m&ttl=6s" >"$WORK/back" &
waiter=$!
check "the waiters without a client expire" within 15 has_waiters db 2
check "and so does an arrival" within 15 has_arrivals b 0
post "$P/locks/db/release?token=$token" >/dev/null
wait "$waiter"
same "a retry has kept its place" back "$(jq -r .owner "$WORK/back")"
same "a retry after the expiry fails" grant_ended "$(keyed gone "$P/locks/db/acquire?wait=1m&ttl=6s" | jq -r .code)"

same "a wait at a barrier that ends withdraws the arrival" '[false,true,0]' \
    "$(post "$P/barriers/b/arrive?member=late&wait=100ms" | jq -c '[.released, .withdrawn, .arrived]')"
check "so does a command that does not wait" exits_with 1 "$PARLEY_BIN" barrier arrive b --member hasty --endpoints "$P"
check "and neither counts" has_arrivals b 0
