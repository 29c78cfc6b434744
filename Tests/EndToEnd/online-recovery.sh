#!/usr/bin/env bash
# Two hosts die with most replicas of a namespace. The doctor's steps recover it, and remove them.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)" </dev/null; }
start_host() {
    "$PARLEY_BIN" serve --name "n$1" --listen "127.0.0.1:$((PORT + $1 - 1))" --data-dir "$WORK/n$1" --join "$(url 1)" \
        --as host </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
}
start 1
wait_ready
for i in 2 3; do start_host $i; done
NODES="1 2 3" wait_ready
parley ns create carts --shards 2 --replicas 3 >/dev/null
parley ns create lone --nodes n2 >/dev/null
get -X PUT "$(url 1)/ns/carts/kv/k[1-20]" -d v >/dev/null
# A linearizable read brings this node's replicas up to date.
same "the survivor has all keys" 20 "$(get "$(url 1)/ns/carts/kv?count" | jq .count)"
revision=$(get -X PUT "$(url 1)/ns/carts/kv/k1" -d v | jq .revision)
check "a healthy namespace needs no recovery" grep -q 'needs no recovery' <(parley ns recover carts --confirm carts)

for i in 2 3; do end KILL $i; done
has_advice() {
    get "$(url 1)/doctor" | grep -q 'parley ns recover carts, then parley members remove n2, then parley members remove n3'
}
check "the doctor prints the steps in order" within 30 has_advice
check "the removal names the recovery" grep -q 'parley ns recover carts' <(parley members remove n3 2>&1)
check "without a confirmation nothing happens" exits_with 2 parley ns recover carts >"$WORK/plan"
check "but the loss is stated" grep -q 'carts.1: continues from the replica on n1.*only n2, n3 are lost' "$WORK/plan"
check "a namespace without a survivor is told to restore" grep -q 'parley ns restore lone' <(parley ns recover lone 2>&1)
check "its deletion stays pending" exits_with 5 parley ns delete lone --confirm lone --timeout 2s
check "the recovery succeeds" parley ns recover carts --confirm carts
same "the keys are there" 20 "$(get "$(url 1)/ns/carts/kv?count" | jq .count)"
check "revisions do not repeat" [ "$(get -X PUT "$(url 1)/ns/carts/kv/k1" -d new | jq .revision)" -gt $((revision + 1000)) ]

for i in 2 3; do start_host $i; done
first_read() { curl -fs -m 10 "$(url 3)/ns/carts/kv/k1" >"$WORK/read"; }
check "the old majority returns" within 30 first_read
same "and serves none of its data" new "$(<"$WORK/read")"
is_complete() { [ "$(get "$(url 1)/ns/carts" | jq -c '[.groups[] | [.state, (.nodes | length)]] | unique')" = '[["ready",3]]' ]; }
check "its nodes get new replicas" within 60 is_complete

for i in 2 3; do end KILL $i; done
check "a second loss is recovered too" parley ns recover carts --confirm carts
for i in 2 3; do check "the dead n$i can then be removed" parley members remove n$i; done
same "and the namespace still serves" new "$(get "$(url 1)/ns/carts/kv/k1")"
