#!/usr/bin/env bash
# Global snapshots of three real nodes while participants on each pay each other by steps, with nothing but curl: the
# money is all there in every one, in accounts or on its way, also over links that lose; who is dead is named. So are
# the logged messages that one participant writes to another meanwhile.
. "$(dirname "$0")/lib.sh"
start_all --enable-faults
wait_ready
now_ms() { echo $(($(date +%s%N) / 1000000)); }
step() { curl -s -m 10 -L -X POST "$(url "$1")/participants/$2/step" --json "$3"; } # step NODE NAME JSON
cut() { curl -s -m 20 -X POST "$(url "$1")/state/snapshot${2:-}"; }                 # cut NODE [?QUERY]
refused() { same "$1" "$2" "$(jq -r .code <<<"$3")"; }                              # refused NAME CODE ANSWER

for n in 1 2 3; do
    get -X PUT "$(url "$n")/participants/p$n?ttl=1h" >/dev/null
    step "$n" "p$n" '{"state":{"balance":1000}}' >/dev/null
done

# All of a step, or nothing of it.
refused "a step that sends to nobody" participant_not_found "$(step 1 p1 '{"state":{"balance":0},"send":[{"to":"p2","body":"1"},{"to":"nobody","body":"999"}]}')"
refused "or takes what is not there" message_not_found "$(step 1 p1 '{"state":{"balance":0},"take":["01JDABCDEFGHJKMNPQRSTVWXYZ"]}')"
id=$(get "$(url 1)/messages/p1?delivery=logged" -d 5 | jq -r .id)
refused "or a logged message" bad_request "$(step 1 p1 "{\"take\":[\"$id\"]}")"
same "does nothing" "1000 0" "$(get "$(url 1)/participants/p1/state" | jq .state.balance) $(get "$(url 2)/inbox/p2" | jq .depth)"
get -X POST "$(url 1)/inbox/p1/ack?id=$id" >/dev/null

# Each pays the others all the time: what came in is taken, the balance changes, and a payment leaves, in one step.
payer() { # payer NODE
    local at paid
    at=$(url "$1") paid=0
    while [ ! -e "$WORK/stop" ]; do
        jq -nc --argjson inbox "$(curl -s -m 5 "$at/inbox/p$1?max=50")" --argjson account "$(curl -s -m 5 "$at/participants/p$1/state")" \
            --argjson pay $((RANDOM % 50)) --arg to "p$((($1 + RANDOM % 2) % 3 + 1))" \
            '{take: [$inbox.items[].id], send: [{to: $to, body: "\($pay)"}],
              state: {balance: ($account.state.balance - $pay + ([$inbox.items[].body | tonumber] | add // 0))}}' >"$WORK/step$1" || continue
        curl -s -m 5 -o /dev/null -X POST "$at/participants/p$1/step" -H 'Content-Type: application/json' --data-binary "@$WORK/step$1" && paid=$((paid + 1))
    done
    echo "$paid" >"$WORK/paid$1"
}
payers=()
for n in 1 2 3; do payer "$n" 2>>"$WORK/payer.log" & payers+=($!); done

# One writes numbers to the log, and shows which it has begun to send, and for which it was answered. Another one reads
# them, shows which it has read, and then takes them out. A write that a link loses has no outcome: it is tried again.
show() { curl -s -m 5 -o /dev/null -X PUT "$(url "$1")/participants/$2/state" --json "$3" || true; } # show NODE NAME JSON
writer() {
    local n=0
    while [ ! -e "$WORK/stop" ]; do
        n=$((n + 1))
        show 1 writer "{\"sent\":$n,\"answered\":$((n - 1))}"
        until [ "$(status -m 5 "$(url 1)/messages/reader?delivery=logged&timeout=1s" -H "Idempotency-Key: n-$n" -d "$n")" = 202 ]; do
            [ ! -e "$WORK/stop" ] || break
        done
    done
    echo "$n" >"$WORK/written"
}
reader() {
    local last
    while [ ! -e "$WORK/stop" ]; do
        last=$(curl -s -m 5 "$(url 2)/inbox/reader?wait=1s&max=3" | jq -r '.items[-1] | "\(.body) \(.id)"')
        [ -n "$last" ] && [ "${last% *}" != null ] || continue
        show 2 reader "{\"read\":${last% *}}"
        curl -s -m 5 -o /dev/null -X POST "$(url 2)/inbox/reader/ack?upto=${last#* }&timeout=1s" || true
    done
}
get -X PUT "$(url 1)/participants/writer?ttl=1h" >/dev/null
get -X PUT "$(url 2)/participants/reader?ttl=1h" >/dev/null
writer & clerks=($!)
reader & clerks+=($!)

total() { jq '([.states[].state.balance // 0] | add) + ([.channels[][] | select(.order == null) | .body | tonumber] | add // 0)'; }
# Nothing was read that had not been sent, and what its sender had an answer for is read or waits.
logged() {
    jq -c '(.states.writer.state // {sent: 0, answered: 0}) as $w | (.states.reader.state.read // 0) as $read
        | [.channels[][] | select(.order != null) | .body | tonumber] as $waiting
        | $read <= $w.sent and all($waiting[]; . <= $w.sent) and ([range($read + 1; $w.answered + 1)] - $waiting == [])'
}
# No node knew of more events of another one than that one had counted.
consistent() { jq -c '[.states | to_entries[] | select(.key == .value.home)] as $n | all($n[]; .value.vector as $v | all($n[]; ($v[.key] // 0) <= .value.vector[.key]))'; }
snapshots() { # snapshots COUNT FILE [?QUERY]
    local n answer
    for ((n = 0; n < $1; n++)); do
        answer=$(cut $((n % 3 + 1)) "${3:-}")
        jq -c 'select(.complete | not) | {missing, open}' <<<"$answer" >>"$WORK/$2.gaps"
        echo "$(jq -c .complete <<<"$answer") $(total <<<"$answer") $(consistent <<<"$answer") $(logged <<<"$answer")" >>"$WORK/$2"
        jq -r '.channels[][] | if .order then "logged" elif .in_inbox then "waiting" else "under way" end' <<<"$answer" >>"$WORK/$2.messages"
    done
}
began=$(now_ms)
snapshots 20 quick
took=$(($(now_ms) - began))
same "20 snapshots while money moves ($took ms): all complete, with all the money and the log, consistent" "20 true 3000 true true" "$(sort "$WORK/quick" | uniq -c | xargs)$(cat "$WORK/quick.gaps")"

same "links lose 20 %, and take 10 to 50 ms" 201 \
    "$(status -X PUT "$(url 1)/faults/links/*/*?ttl=60s" --json '{"drop":0.2,"delay_ms":{"min":10,"max":50},"reorder":0.2}')"
# A way is closed when its end has applied the log up to the marker: lost appends are repeated ever more slowly.
snapshots 10 slow "?timeout=15s"
same "10 snapshots over them" "10 true 3000 true true" "$(sort "$WORK/slow" | uniq -c | xargs)$(cat "$WORK/slow.gaps")"
check "with money on its way ($(sort "$WORK/slow.messages" | uniq -c | xargs))" grep -q "under way" "$WORK/slow.messages"
curl -s -o /dev/null -X DELETE "$(url 1)/faults"

# Several at once, of several nodes.
askers=()
for n in 1 2 3 1 2 3; do cut "$n" >"$WORK/at-once.${#askers[@]}" & askers+=($!); done
wait "${askers[@]}"
same "six at once" "6 true 3000" "$(for f in "$WORK"/at-once.*; do echo "$(jq .complete "$f") $(total <"$f")"; done | sort | uniq -c | xargs)"

# The states alone, at one time: whoever is asked when, it is the same.
time=$(get -X POST "$(url 1)/clock/tick" | jq -r .hlc)
shown() { for n in 1 2 3; do get "$(url "$n")/participants/p$n/state?at=$time" | jq -c --arg at "$time" '[.state, .hlc <= $at]'; done | xargs; }
same "what they showed at one time, told now and later" "$(shown)" "$(sleep 0.2; shown)"
same "was not shown later" 3 "$(shown | grep -o true | wc -l)"
same "what was long ago is not known" state_forgotten "$(curl -s "$(url 1)/participants/p1/state?at=2026-01-01T00:00:00Z" | jq -r .code)"

# How much they have written by now depends on the machine's speed.
has_read_enough() { json_holds '.state.read > 50' <<<"$(get "$(url 2)/participants/reader/state")"; }
check "the logged messages keep arriving" within 30 has_read_enough
touch "$WORK/stop"
wait "${payers[@]}" "${clerks[@]}"
read=$(get "$(url 2)/participants/reader/state" | jq .state.read)
for name in writer reader; do get -X DELETE "$(url 1)/participants/$name" >/dev/null; done
check "the writer wrote ($(cat "$WORK/written") times)" [ "$(cat "$WORK/written")" -gt 50 ]
check "and the reader read ($read of them)" [ "$read" -gt 20 ]
check "the payers paid ($(cat "$WORK"/paid* | xargs) times)" [ "$(cat "$WORK"/paid* | sort -n | head -1)" -gt 10 ]

# From the command line, through any node.
export PARLEY_ENDPOINTS
PARLEY_ENDPOINTS=$(url 3)
"$PARLEY_BIN" participant step p1 --state '{"balance":1}' --send p2=2 --send "p3=a=b" >/dev/null
same "parley participant step, and snapshot" "1 2 a=b" \
    "$("$PARLEY_BIN" participant snapshot | jq -r '"\(.states.p1.state.balance) \(.channels["p1->p2"][-1].body) \(.channels["p1->p3"][-1].body)"')"

# A dead node is named, with its participants, within the time; later nobody waits for it.
end KILL 3
began=$(now_ms)
answer=$(cut 1 "?timeout=1500ms")
took=$(($(now_ms) - began))
same "a dead node is named" 'false [["n3","no_answer"],["p3","no_answer"]] ["n1","n2","p1","p2"]' \
    "$(jq -c '"\(.complete) \([.missing[] | [.name, .reason]]) \(.states | keys)"' <<<"$answer" | jq -r .)"
check "in time ($took ms of 1500)" [ "$took" -lt 2500 ]
at_once() { local from; from=$(now_ms); cut 2 >"$WORK/without"; [ $(($(now_ms) - from)) -lt 1000 ] && [ "$(jq '.missing | length' "$WORK/without")" = 2 ]; }
check "nobody waits for it once it is known to be dead" within 30 at_once
