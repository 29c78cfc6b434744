#!/usr/bin/env bash
# The peers' endpoint: what is not a message of this cluster changes nothing.
# And what goes with messages from node to node: the traces of callers.
. "$(dirname "$0")/lib.sh"
start_all --log-level debug
wait_ready
id=$(get "$(url 1)/cluster" | jq -r .id)
before=$(get "$(url 1)/raft" | jq -c '[.term, .leader]')

post() { # post NAME STATUS CLUSTER FROM TO [MESSAGE]: to node 1
    python3 -B "$(dirname "$0")/envelope.py" "${@:3:3}" $((++batch)) "${@:6}" >"$WORK/batch"
    check "$1" grep -qx "$2" <<<"$(status -H "Parley-Level: ${LEVEL-$NEWEST_LEVEL}" --data-binary "@$WORK/batch" "$(url 1)/peer/messages")"
}
batch=0
largest=ffffffffffffffffff01
same "bytes that are no batch" 400 "$(status --data-binary @/bin/true "$(url 1)/peer/messages")"
post "another cluster" 421 0123456789abcdef 2 1
post "another recipient" 421 "$id" 2 3
post "a stranger" 421 "$id" 9 1
LEVEL=4 post "an older release" 409 "$id" 2 1
LEVEL='' post "the first release" 409 "$id" 2 1
post "an index beyond all numbers" 400 "$id" 2 1 "01 01 $largest 01 00 01 01 00 00"
post "a vote asked for in the last of all terms" '20[04]' "$id" 2 1 "05 $largest 63 63 00 01"
sleep 0.3
same "nothing of that changed term or leader" "$before" "$(get "$(url 1)/raft" | jq -c '[.term, .leader]')"
same "a part of a snapshot that is not there" 404 "$(status -H 'Range: bytes=0-10' "$(url 1)/peer/snapshots/7-7")"
same "a snapshot without a range" 400 "$(status "$(url 1)/peer/snapshots/7-7")"
same "an unknown path" 404 "$(status "$(url 1)/peer/other")"
same "and the cluster takes writes" 201 "$(status -X PUT "$(url 2)/kv/still" -d here)"

# What clients are told is not where peers go. One node starts anew, with a URL of its own for clients.
told=http://clients.invalid:80/1
end TERM 1
start 1 --log-level debug --advertise "$told"
wait_ready
test_urls() { [ "$(urls "$1")" = "[\"$told\",\"$(url 1)\"]" ]; }
urls() { get "$(url "$1")/members" | jq -c '[.. | objects | select(.name? == "n1" and .peer_url?) | .url, .peer_url]'; }
for i in $NODES; do check "node $i tells the URL that node 1 advertises" within 10 test_urls "$i"; done

# A trace goes with a write from a follower to the leader, and with a message.
leading=$(leader)
following=$((leading % 3 + 1))
trace=4bf92f3577b34da6a3ce929d0e0e4736
caller=00f067aa0ba902b7
# traced HEADER CURL-ARGUMENT...: the span that the answer tells; nothing if it tells none of this trace
traced() { local header=$1; shift; get -D - -o "$WORK/answer" -H "traceparent: $header" -H "tracestate: shop=1" "$@" | tr -d '\r' | sed -n "s/^traceparent: 00-$trace-\([0-9a-f]\{16\}\)-01\$/\1/p"; }
span=$(traced "00-$trace-$caller-01" -X PUT "$(url "$following")/kv/traced" -d x)
check "a traced write on a follower is answered with a span of its own" test -n "$span" -a "$span" != "$caller"
check "the follower's log names both spans" within 5 grep -q "PUT /kv/{key...}: 201 in .* parent_id=$caller .*span_id=$span trace_id=$trace" "$WORK/n$following.log"
check "the leader's log names the follower's span" within 5 grep -q "accepted a write from n$following .*parent_id=$span .*trace_id=$trace" "$WORK/n$leading.log"
same "a trace of a later version is understood" 16 "$(traced "cc-$trace-$caller-01-more" -X PUT "$(url "$leading")/kv/traced" -d y | tr -d '\n' | wc -c)"
no_output "a malformed trace is none" traced "00-$trace-0000000000000000-01" -X PUT "$(url "$following")/kv/traced" -d z
span=$(traced "00-$trace-$caller-01" "$(url "$following")/messages/n$leading" -d hello)
inbox=$(get "$(url "$leading")/inbox/n$leading?wait=5s&ack=auto" | jq -c '.items[0] | [.body, .tracestate, (.traceparent | split("-")[1])]')
same "a message brings its trace along" "[\"hello\",\"shop=1\",\"$trace\"]" "$inbox"
check "the recipient's log names the sender's span" within 5 grep -q "message from .*parent_id=$span .*trace_id=$trace" "$WORK/n$leading.log"

# timing NODE TARGET CURL-ARGUMENT...: the stages that Server-Timing tells
timing() { local target; target=$(url "$1")$2; shift 2; get -D - -o "$WORK/answer" "$@" "$target" | tr -d '\r' | sed -n 's/^Server-Timing: //p' | sed 's/;dur=[0-9]*\.[0-9]*//g'; }
same "a follower explains a write by what it measured" "queue, forward, apply, total" "$(timing "$following" "/kv/a?explain" -X PUT -d 1)"
case $(timing "$leading" "/kv/a?explain" -X PUT -d 2) in
    "queue, fsync, replicate, apply, total" | "queue, replicate, apply, total") ok "and so does the leader" ;;
    *) bad "the leader explains: $(jq -c .explain "$WORK/answer")" ;;
esac
same "a read is explained" "readindex, total" "$(timing "$following" "/kv/a?explain")"
same "and a stale one" "total" "$(timing "$following" "/kv/a?explain&consistency=stale")"
