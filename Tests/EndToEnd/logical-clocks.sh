#!/usr/bin/env bash
# Logical clocks satisfy the clock condition across restarts, and no accepted value stops them.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
start_all
wait_ready
observe() { get "$(url "$1")/clock/observe" --json "$2"; }
tick() { get -X POST "$(url "$1")/clock/tick" | jq -c '{lamport, hlc, vector}'; }
order() { # order STAMP STAMP: by each of the three clocks
    local clock
    for clock in lamport hlc vector; do
        get "$(url 2)/clock/compare" --json "$(jq -nc --arg k "$clock" --argjson a "$1" --argjson b "$2" \
            '{a: {($k): $a[$k]}, b: {($k): $b[$k]}}')" | jq -r .order
    done | xargs
}
restart() { end "$1" 1; start 1; wait_ready; }

same "a new cluster's Lamport clock is small" 901 "$(observe 1 '{"lamport":900,"vector":{"client":7}}' | jq .lamport)"
before=$(tick 1)
restart TERM
after=$(tick 1)
same "a clean restart keeps the order" "before before before" "$(order "$before" "$after")"
same "and the exact counts" "904 7" "$(jq -r '"\(.lamport) \(.vector.client)"' <<<"$after")"

ahead=$(date -u -d '+8 seconds' +%FT%T.000Z)/0000
for stamp in '{"lamport":1}' '{"vector":{"client":9}}' "{\"lamport\":5000000000,\"hlc\":\"$ahead\",\"vector\":{\"new\":3}}"; do
    observe 1 "$stamp" >/dev/null
    before=$(tick 1)
    restart KILL
    same "a crash keeps the order after $stamp" "before before before" "$(order "$before" "$(tick 1)")"
done

before=$(get "$(url 1)/clock" | jq .lamport)
same "a count that leaves no space is rejected" 422 "$(status "$(url 1)/clock/observe" --json '{"lamport":9007199254740990}')"
same "and changes nothing" "$before" "$(get "$(url 1)/clock" | jq .lamport)"
observe 1 "{\"lamport\":$((1 << 52))}" >/dev/null
sent=$(get "$(url 1)/events/large" -d x | jq .lamport)
follows() { [ "$(get "$(url 3)/clock" | jq .lamport)" -gt "$sent" ]; }
check "peers follow the largest accepted count" within 10 follows

end KILL 1
for file in "$WORK"/n1/clocks.*; do echo damaged >"$file"; done
start 1
check "a node starts with damaged marks" wait_ready
