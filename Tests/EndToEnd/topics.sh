#!/usr/bin/env bash
# Topics with TLS, users and shards: through restarts, a lost disk, a partition and a restore.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secret-lib.sh
. "$(dirname "$0")/secret-lib.sh"
cd "$WORK"
"$PARLEY_BIN" secret >cluster.secret
chmod 600 cluster.secret
options=(--secret-file cluster.secret)
start_all "${options[@]}"
await_ready 1 2 3
log_in cluster.secret
parley() { "$PARLEY_BIN" "$@"; }
parley ns create app --shards 8 >/dev/null
parley ns create far --nodes n3 >/dev/null
allow() { parley role set app --allow 'read,write=app/kv' --allow 'write,acquire,watch=app/topics' "$@" >/dev/null; }
allow --allow 'write,acquire,watch=far/topics'
parley user set app --role app >/dev/null
token=$(parley token create --user app)

call() { curl -sSkN -m 30 -H "Authorization: Bearer $token" "${@:3}" "$(url "$1")$2"; } # call NODE PATH [ARG...]
bodies() { jq -r '(.items[]? // .) | if .gap then "gap" else .body // empty end' | xargs; }
orders=/ns/app/topics/orders
billing=$orders/subscribers/billing
has_lines() { [ "$(grep -c offset "$2")" -ge "$1" ]; }

call 1 "$billing?timeout=20s" -X PUT >/dev/null
call 2 "$billing/watch?max=3" >stream &
streaming=$!
call 3 "$billing/messages?wait=20s" >poll &
polling=$!
sleep 0.5
first=$(call 1 $orders -d one -H 'Idempotency-Key: one' | jq .offset)
wait $polling
same "a long poll ends with the first message" one "$(bodies <poll)"
same "a repeated publication has the same offset" "$first" "$(call 2 $orders -d one -H 'Idempotency-Key: one' | jq .offset)"
call 2 $orders -d two >/dev/null
call 3 /ns/app/txn --json '{"then":[{"put":{"key":"orders","value":"3"}},{"publish":{"topic":"orders","body":"three"}}]}' >/dev/null
wait $streaming
same "a stream has each message once" "one two three" "$(bodies <stream)"
check "a failed transaction publishes nothing" says txn_failed call 1 /ns/app/txn \
    --json '{"if":[{"key":"orders","absent":true}],"then":[{"publish":{"topic":"orders","body":"never"}}]}'
call 1 "$billing/ack?offset=$first" -X POST >/dev/null
check "events resume after their ID" says '"body":"two"' call 1 "$orders/watch?max=1" -H 'Accept: text/event-stream' -H "Last-Event-ID: $first"
check "an offset beyond the end is refused" says compacted call 1 "$orders/messages?after=$((first + 1000000))"
for name in a b c; do call 1 "/ns/app/topics/$name" -X PUT >/dev/null; done
same "the list covers all shards" "a b c orders" "$(call 2 /ns/app/topics | jq -r '.items[].name' | xargs)"

for i in $NODES; do
    end TERM "$i"
    [ "$i" != 2 ] || rm -rf n2
    start "$i" "${options[@]}"
    await_ready "$i"
    [ "$i" = 2 ] || parley members check-stop "n$((i % 3 + 1))" --wait 60s >/dev/null
done
for i in $NODES; do same "n$i has the messages and the cursor after restarts and a lost disk" "two three" "$(call "$i" $billing/messages | bodies)"; done

rpc=/ns/far/topics/rpc
call 1 "$rpc/request?wait=20s" -d ping -H 'Idempotency-Key: ping' >reply &
asking=$!
request=$(call 2 "$rpc/messages?wait=20s" | jq '.items[] | select(.request) | .offset')
call 2 "$rpc/reply?offset=$request" -d pong >/dev/null
wait $asking
same "a relayed request gets its reply" pong "$(jq -r .reply reply)"
same "and so does its repetition" pong "$(call 2 "$rpc/request?wait=20s" -d ping -H 'Idempotency-Key: ping' | jq -r .reply)"
same "a second reply loses" true "$(call 1 "$rpc/reply?offset=$request" -d late | jq .duplicate)"
same "without a reply, the status is 202" 202 "$(call 1 "$rpc/request?wait=100ms" -d ping -o /dev/null -w '%{http_code}')"

call 1 $rpc -X PUT --json '{"max_bytes":1024}' >/dev/null
same "an omitted setting is kept" 1024 "$(call 1 $rpc -X PUT --json '{"retention_ms":3600000}' | jq .max_bytes)"
call 1 $rpc/subscribers/slow -X PUT >/dev/null
call 1 "$rpc?timeout=[10-29]s" -d m >/dev/null
same "a slow subscriber gets a gap" "gap m m m m m m m" "$(call 2 $rpc/subscribers/slow/messages | bodies)"
check "the metrics show it" says 'parley_subscriber_gap\{topic="rpc",subscriber="slow"\} 1' call 1 /ns/far/metrics/work
check "and so does the doctor" within 30 has_findings subscriber_behind 1

large=/ns/app/topics/large
head -c 262144 /dev/zero | call 1 $large --data-binary @- >/dev/null
call 1 $large -d next >/dev/null
same "a stream resumes with the largest message" 2 "$(call 2 "$large/watch?max=2&wait=10s" | grep -c '"time"')"
call 1 "/ns/app/topics/later/watch?after=999999999999999&wait=20s" >ahead &
streaming=$!
sleep 1
call 1 /ns/app/topics/later -d m >/dev/null
wait $streaming
check "one that is ahead of a new topic ends" grep -q compacted ahead
call 1 $large -X PUT --json '{"max_bytes":1024}' >/dev/null
call 1 "$large/request?wait=20s" -d ping >answered &
asking=$!
within 10 says request call 1 $large/messages
request=$(call 1 $large | jq .last_offset)
call 1 $large -d next >/dev/null
call 1 "$large/reply?offset=$request" -d "$(printf %02000d 0)" >/dev/null
wait $asking
check "a reply does not displace its request" grep -q '"reply"' answered
call 1 $large/subscribers/s -X PUT >/dev/null
advance='{"advance":{"topic":"large","subscriber":"s",'$(call 1 $large/subscribers/s/messages | jq -r '"\"after\":\(.after),\"offset\":\(.offset)"')'}}'
check "a transaction advances a subscriber only once" says cursor_moved call 1 /ns/app/txn --json "{\"then\":[$advance,$advance]}"

touch deleted revoked isolated
call 1 $rpc/subscribers/slow/watch >deleted &
streaming=$!
within 10 has_lines 8 deleted
call 2 $rpc/subscribers/slow -X DELETE >/dev/null
wait $streaming
check "deleting a subscriber ends its stream" grep -q subscriber_not_found deleted
call 1 $rpc/watch >revoked &
streaming=$!
within 10 has_lines 7 revoked
call 1 "$rpc/request?wait=25s" -d ping -w '%{http_code}' >unanswered &
asking=$!
within 10 has_lines 8 revoked
allow
wait $streaming $asking
check "a request that loses its permission is reported as published" grep -q '202$' unanswered
check "so does losing the permission" grep -q permission_denied revoked

parley backup all.parley >/dev/null 2>&1
generation=$(call 1 $billing/messages | jq .generation)
lost=$(call 1 $orders -d lost | jq .offset)
call 1 $billing/watch >isolated &
streaming=$!
call 1 "$orders/request?wait=25s" -d ping -w '%{http_code}' >unanswered &
asking=$!
within 10 has_lines 4 isolated
end KILL 2
end KILL 3
wait $streaming $asking
check "a node without a quorum ends its streams" grep -q '"error"' isolated
check "and reports that a waiting request was published" grep -q 202 unanswered

end_all
NODES=1
rm -rf n1
parley restore all.parley --name n1 --data-dir n1 --cluster "$(cluster)" --cluster-name second >/dev/null
start 1 "${options[@]}" --cluster-name second
await_ready 1
same "a backup has the messages and the cursor" "two three" "$(call 1 "$billing/messages?timeout=20s" | bodies)"
call 1 $orders -d new >/dev/null
same "an offset from after it is refused" compacted "$(call 1 "$orders/messages?after=$lost" | jq -r .code)"
call 1 "$billing/ack?offset=$lost&generation=$generation" -X POST >/dev/null
same "a consumer that has outlived the restore returns to the cursor" "two three new" \
    "$(call 1 "$billing/messages?after=$lost&generation=$generation" | bodies)"

end KILL 1
rm -r n1
start 1 "${options[@]}" --cluster-name third
await_ready 1
log_in cluster.secret
check "offsets do not repeat in a rebuilt cluster" json_holds ".offset > $lost" <(parley topic publish orders m)
