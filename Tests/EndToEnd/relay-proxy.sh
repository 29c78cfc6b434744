#!/usr/bin/env bash
# Whatever an HTTP proxy between the nodes does, a relayed write is applied once, and a relayed stream that has
# stalled ends with an error within seconds.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
cluster() { echo "n1=$(url 11),n2=$(url 12),n3=$(url 13)"; }
call() { curl -s -m 15 "$@"; }
is_ok() { [ "$(status "$1")" = 200 ]; }
increment() { call -X POST "$1?op=incr" | jq -r '.value // .code'; }
has_ended() { ! kill -0 "${PID[$1]}" 2>/dev/null; }
watch() { # watch SLOT URL: the stream goes to $WORK/SLOT, and its curl is PID[SLOT]
    curl -sN -D "$WORK/$1.head" "$2" >"$WORK/$1" &
    PID[$1]=$!
    within 10 test -s "$WORK/$1.head"
}
is_free() { [ "$(status -X POST "$A/locks/$1/acquire?ttl=1s")" = 200 ]; }
last_error() { tail -1 "$WORK/$1" | jq -r .error.code; }

python3 "$(dirname "$0")/relay_proxy.py" $((PORT + 10)):"$PORT" $((PORT + 11)):$((PORT + 1)) $((PORT + 12)):$((PORT + 2)) &
PID[90]=$!
start_all
wait_ready
start 4 --join "$(url 11)" --as host
within 60 is_ok "$(url 4)/readyz"
for arguments in "a --nodes n1,n2,n3" "s --nodes n1,n2,n3 --shards 3" "one --nodes n3"; do
    # shellcheck disable=SC2086 # several arguments
    PARLEY_ENDPOINTS=$(url 1) "$PARLEY_BIN" ns create $arguments >/dev/null
    within 30 is_ok "$(url 4)/ns/${arguments%% *}/kv?count"
done
A=$(url 4)/ns/a S=$(url 4)/ns/s

for fault in 502 503 504 404 408 413 421 429 200 twice late mute; do
    same "an increment succeeds despite the proxy's fault '$fault'" 1 "$(increment "$A/kv/fault-$fault-n")"
done
same "also in a namespace with one replica" 1 "$(increment "$(url 4)/ns/one/kv/fault-502-one")"
same "no copy is applied again, however late" "12 1" \
    "$(call "$A/kv?prefix=fault-" | jq -r '.items | "\(length) \(map(.value) | unique | join(","))"')"
same "a repeated conditional put gets its first outcome" 201 "$(status -X PUT "$A/kv/fault-502-new?if_absent" -d v)"
same "a lock whose grant was lost has an unknown outcome" 504 "$(status -X POST "$A/locks/fault-502-lock/acquire?ttl=60s")"
same "so has an import" 504 "$(status -H 'Content-Type: application/x-ndjson' "$A/kv" -d '{"key":"fault-502-import","value":"v"}')"
same "which is applied once" 1 "$(call "$A/kv/fault-502-import?meta" | jq .version)"

get -o /dev/null -X PUT "$A/queues/q"
get -o /dev/null -X PUT "$A/services/web/w" --json '{"address":"127.0.0.1","port":80,"check":{"ttl_ms":60000}}'
get -o /dev/null -X POST "$A/services/web/w/pass"
same "a poll with an idempotency key survives the loss of its response" 204 \
    "$(status -X POST -H 'Idempotency-Key: fault-502-poll' "$A/queues/q/receive")"
same "and a delay" 204 "$(status -X POST -H 'Idempotency-Key: fault-late-poll' "$A/queues/q/receive")"
get -o /dev/null "$A/queues/q" -d message
get -o /dev/null -X POST -H 'Prefer: fault-late-pass' "$A/services/web/w/pass"
get -o /dev/null -X POST "$A/services/web/w/fail"
sleep 2 # for the late copies
same "the poll's late copy takes no later message" 0 "$(call "$A/queues/q" | jq .in_flight)"
same "a heartbeat's late copy undoes no later failure" critical "$(call "$A/services/web/w" | jq -r .status)"

for name in a s; do
    base=$(url 4)/ns/$name
    id=$(call -X POST -o "$WORK/error" -w '%header{parley-request-id}' "$base/kv/fault-always-n?op=incr")
    same "$name: without any response, the outcome is unknown" outcome_unknown "$(jq -r .code "$WORK/error")"
    same "$name: the error's ID resolves it" applied "$(call "$base/requests/$id" | jq -r .outcome)"
    same "$name: so does its link" applied "$(call "$(url 4)$(jq -r .instance "$WORK/error")" | jq -r .outcome)"
    same "$name: all attempts have applied it once" 1 "$(call "$(url 1)/ns/$name/kv?prefix=fault-always" | jq -r '.items[0].value')"
done
for base in "$(url 1)" "$A" "$S"; do
    id=$(call -X POST -o /dev/null -w '%header{parley-request-id}' "$base/kv/n?op=incr&by=x")
    same "an early rejection has an ID too" never "$(call -X POST "$base/requests/$id/cancel" | jq -r .outcome)"
done

watch 91 "$A/watch?prefix=idle"
watch 92 "$A/watch?prefix=fault-freeze-w&bookmarks=1s"
watch 93 "$A/watch?prefix=fault-cut-w&bookmarks=1s"
watch 94 "$S/watch?prefix=fault-freeze-merged&bookmarks=1s"
revision=$(call -X PUT "$(url 1)/ns/a/kv/fault-mute-poll" -d old | jq .revision)
call "$A/kv/fault-mute-poll?wait=60s&after=$revision" >"$WORK/95" &
PID[95]=$!
sleep 1
call -X PUT "$(url 1)/ns/a/kv/fault-mute-poll" -d new >/dev/null
for slot in 92 93 94 95; do within 10 has_ended $slot || true; done
same "a frozen watch ends with an error" namespace_unavailable "$(last_error 92)"
same "so does one that the proxy has cut off" namespace_unavailable "$(last_error 93)"
same "and a merged one with a frozen shard" namespace_unavailable "$(last_error 94)"
check "which has sent no heartbeats meanwhile" test "$(grep -c position "$WORK/94")" -le 3
same "a frozen long poll is repeated at another replica" new "$(cat "$WORK/95")"
check "an idle watch stays open" kill -0 "${PID[91]}"
call -X PUT "$A/kv/idle" -d v >/dev/null
check "and gets its event" within 5 grep -q '"key":"idle"' "$WORK/91"
same "a stream that ends by itself is passed on unchanged" "7d0a" "$(call "$A/watch?from=1&max=1" | tail -c 2 | od -An -tx1 | tr -d ' ')"

# The proxy keeps its connection to the replica open, which must not go on renewing the lease.
same "a hold whose response is frozen has an unknown outcome" 504 "$(status -X POST "$A/locks/fault-mute-hold/acquire?ttl=2s&hold")"
check "and its lock is free again" within 10 is_free fault-mute-hold

# Calls without a channel are not ordered, so a cancellation may arrive before its request.
python3 - "$((PORT + 3))" <<'PYTHON'
import socket, sys, time
for number in range(60):
    with socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as client:
        client.sendall(b"POST /ns/one/locks/closed%d/acquire?ttl=200s&hold&on_disconnect=revoke HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n" % number)
        time.sleep(number * 0.0003)
PYTHON
has_no_locks() { [ "$(call "$(url 4)/ns/one/locks" | jq '.items | length')" = 0 ]; }
sleep 1 # for the last calls
check "holds that their clients have closed at any moment are released" within 10 has_no_locks

watch 96 "$(url 4)/ns/one/watch"
signal STOP 3
within 10 has_ended 96 || true
same "the watch of a paused replica ends with an error" namespace_unavailable "$(last_error 96)"
