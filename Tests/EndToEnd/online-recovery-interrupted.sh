#!/usr/bin/env bash
# Three of a namespace's five replicas die, and then the node that a recovery continues from. A second recovery takes the
# last replica.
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
for i in 2 3 4 5 6; do start_host $i; done
NODES="2 3 4 5 6" wait_ready
parley ns create orders --nodes n2,n3,n4,n5,n6 >/dev/null
# Enough data that the copy takes longer than one poll.
head -c 1000000 /dev/urandom >"$WORK/value"
get -m 120 -X PUT "$(url 1)/ns/orders/kv/k[1-150]" --data-binary "@$WORK/value" >/dev/null
for i in 2 3; do same "n$i has all keys" 150 "$(get "$(url $i)/ns/orders/kv?count" | jq .count)"; done

for i in 4 5 6; do end KILL $i; done
check "a recovery starts" within 30 get "$(url 1)/ns/orders/recover" --json '{"confirm":"orders"}' -o "$WORK/job"
chosen=$(jq -r '.shards[0].node' "$WORK/job")
until=$((SECONDS + 60))
while [[ $(get "$(url 1)/ns/orders/restore") != *'"state":"copying"'* && $SECONDS -lt $until ]]; do :; done
end KILL "${chosen#n}"
has_failed() { [ "$(get "$(url 1)/ns/orders/restore" | jq -r .state)" = failed ]; }
check "it fails without the node that has the data" within 60 has_failed

check "a second one succeeds" parley ns recover orders --confirm orders >"$WORK/plan"
check "from the other survivor" grep -q "continues from the replica on n$((5 - ${chosen#n}))" "$WORK/plan"
same "with all keys" 150 "$(get "$(url 1)/ns/orders/kv?count" | jq .count)"
check "and their values" cmp "$WORK/value" <(get "$(url 1)/ns/orders/kv/k150")
