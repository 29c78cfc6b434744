#!/usr/bin/env bash
# Restarts, removals and restores keep an inbox's messages or leave a gap, with TLS and users.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secret-lib.sh
. "$(dirname "$0")/secret-lib.sh"
cd "$WORK"
"$PARLEY_BIN" secret >cluster.secret
chmod 600 cluster.secret
options=(--secret-file cluster.secret --enable-faults)
start_all "${options[@]}"
await_ready 1 2 3
log_in cluster.secret
parley() { "$PARLEY_BIN" "$@"; }
parley role set app --allow 'read,write,acquire=participants' --allow 'read,write,watch=events' --allow admin=cluster >/dev/null
parley user set app --role app >/dev/null
token=$(parley token create --user app)

call() { curl -sSk -m 30 -H "Authorization: Bearer $token" "${@:3}" "$(url "$1")$2"; } # call NODE PATH [ARG...]
bodies() { jq -r '.items[]? | if .gap then "gap" else .body end' | xargs; }
shows() { [ "$(call "$1" "/inbox/$2" | bodies)" = "$3" ]; } # shows NODE INBOX BODIES
register() { call "$1" "/participants/$2?ttl=1h" -X PUT >/dev/null; }
over_link() { call "$1" "/messages/$2?delivery=reliable${4:-}" -d "$3" >/dev/null; } # over_link NODE INBOX BODY [QUERY]
is_recorded() { call 1 /state/snapshot -X POST | json_holds "any(.open[]; . == \"*->$1\")"; }
restart() { end "$1" "$2" && start "$2" "${options[@]}" && await_ready 1 2 3; } # restart SIGNAL NODE

for stop in TERM KILL; do
    register 2 "sent-$stop"
    call 1 '/faults/links/n1/n2?ttl=1m' -X PUT --json '{"drop":1}' >/dev/null
    over_link 1 "sent-$stop" lost
    over_link 1 n1 unread
    sleep 0.5
    restart "$stop" 1
    for i in $NODES; do call "$i" /faults -X DELETE >/dev/null; done
    check "SIG$stop of a sender leaves a gap" within 15 shows 2 "sent-$stop" gap
    check "and one in its own inbox" within 15 shows 1 n1 gap
    call 1 '/inbox/n1?ack=auto' >/dev/null
done

call 1 /events/deploy -d spread >/dev/null
has_spread() { call 2 /events | json_holds '.items | length == 1'; }
within 10 has_spread
position=$(call 2 /events | jq -r .position)
call 1 '/faults/partition?ttl=1m' --json '{"groups":[["n1"],["n2","n3"]]}' >/dev/null
call 1 /events/deploy -d lost >/dev/null
call 1 '/broadcast?abstraction=reliable' -d lost >/dev/null
end TERM 1
for i in 2 3; do call "$i" /faults -X DELETE >/dev/null; done
start 1 "${options[@]}"
await_ready 1
has_event_gap() { call 2 "/events?after=$position" | json_holds '[.items[].gap] == [true]'; }
check "an event that no peer has got leaves a gap" within 20 has_event_gap
for i in $NODES; do
    check "and such a broadcast one at n$i" within 15 shows "$i" "n$i" gap
    call "$i" "/inbox/n$i?ack=auto" >/dev/null
done

register 2 expired
end KILL 2
over_link 1 expired lost '&ttl=3s'
call 1 '/participants/expired?ttl=1s&timeout=20s' -X PUT >/dev/null
sleep 5
start 2 "${options[@]}"
await_ready 1 2 3
register 2 expired
check "a participant that returns after its lease gets a gap" within 15 shows 2 expired gap
id=$(call 1 '/messages/expired?channel=x' -d own | jq -r .id)
call 1 "/inbox/expired/ack?upto=$id" -X POST >/dev/null
check "which an acknowledgement of one channel leaves to the others" shows 1 'expired?channel=y' gap

register 2 stubborn
call 1 '/messages/stubborn?delivery=stubborn&ttl=1s' -d arrived >/dev/null
within 10 shows 2 'stubborn?max=1' arrived
sleep 2
has_gap() { call 2 '/inbox/stubborn?max=1000' | json_holds "any(.items[]; .gap) == $1"; }
check "a stubborn message that expires after it has arrived leaves no gap" has_gap false
call 1 '/faults/links/n1/n2?ttl=1m' -X PUT --json '{"drop":1}' >/dev/null
call 1 '/messages/stubborn?delivery=stubborn&ttl=1s' -d lost >/dev/null
sleep 2
for i in $NODES; do call "$i" /faults -X DELETE >/dev/null; done
check "one that has not arrived does" within 15 has_gap true

position=$(call 2 /events | jq -r .position)
call 3 /events/deploy -d unread >/dev/null
sleep 1
end_all
start_all "${options[@]}"
await_ready 1 2 3
has_lost_event() { call 2 "/events?after=$position" | json_holds 'any(.items[]; .gap and .origin == "n3")'; }
check "an event that all nodes have lost leaves a gap" within 30 has_lost_event

causally() { # causally BODY: broadcasts it, and lets each node's reader take it and nothing else
    call 1 '/broadcast?abstraction=causal' -d "$1" >/dev/null
    for i in $NODES; do shows "$i" "n$i?wait=4s&ack=auto" "$1" || return; done
}
check "a causal broadcast arrives" causally first
sleep 1
restart TERM 3
check "and the next one follows it without a gap, also at a restarted node" causally second
sleep 1

register 2 whole
over_link 1 whole arrived '&wait=ack'
restart TERM 1
sleep 2
same "a sender that stops with nothing on its way leaves no gap" "arrived|" \
    "$(call 2 /inbox/whole | bodies)|$(call 1 /inbox/n1 | bodies)"

register 2 alone
end KILL 1
end KILL 3
sleep 3
over_link 2 alone lost
for _ in 1 2; do
    sleep 1
    end KILL 2
    start 2 "${options[@]}"
done
for i in 1 3; do start "$i" "${options[@]}"; done
await_ready 1 2 3
check "a home that restarts twice without a quorum leaves a gap" within 20 shows 2 alone gap

register 2 mixed
over_link 1 mixed linked
within 10 is_recorded mixed
logged=$(call 1 /messages/mixed -d logged | jq -r .id)
signal STOP 2
check "others serve the logged messages of a paused home" within 30 shows 1 mixed logged
signal CONT 2
await_ready 2
call 2 "/inbox/mixed/ack?upto=$logged" -X POST >/dev/null
check "their acknowledgement spares a message that was not shown" within 10 shows 2 mixed linked

parley ns create shop >/dev/null
in_shop() { parley "$@" --ns shop; }
for name in . .. b; do
    in_shop participant register "$name" --ttl 1h >/dev/null
    in_shop send "$name" "to $name" >/dev/null
done
in_shop participant state b 7 >/dev/null
in_shop topic publish news kept >/dev/null
in_shop backup shop.parley >/dev/null
for body in abandoned also; do offset=$(in_shop topic publish news "$body" | jq .offset); done
in_shop inbox b --take >/dev/null
in_shop participant state b 8 >/dev/null
parley ns restore shop --from shop.parley --confirm shop >/dev/null
same "a restore brings back inboxes and states" "to . to .. to b 7" \
    "$({ for name in . .. b; do in_shop inbox "$name" --json | bodies; done; in_shop participant state b | jq .state; } | xargs)"
in_shop topic publish news new >/dev/null
check "a reader of a topic learns that its position was abandoned" \
    says compacted in_shop topic read news --after "$offset"
parley ns delete shop --confirm shop >/dev/null

register 3 stranded
over_link 1 stranded lost
within 10 is_recorded stranded
parley broadcast --abstraction atomic first >/dev/null
call 3 '/inbox/n3?ack=auto&wait=5s' >/dev/null
call 1 /messages/n3 -d old >/dev/null
end KILL 3
parley members remove n3 >/dev/null
check "the removal of a home leaves a gap" within 15 shows 1 stranded gap
rm -r n3
"$PARLEY_BIN" serve --name n3 --listen "$(address 3)" --data-dir n3 --join "$(address 1)" "${options[@]}" >>n3.log 2>&1 &
PID[3]=$!
await_ready 3
check "a new node of that name has the atomic broadcasts, but not the old messages" within 10 shows 3 n3 first
