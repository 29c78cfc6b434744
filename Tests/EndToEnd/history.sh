#!/usr/bin/env bash
# One cluster, one history: nodes with data of another bootstrap or restore stop serving and keep their data, and a restore
# never hands out a number again.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"

up() { # up NODE [FLAG...]
    "$PARLEY_BIN" serve --name "n$1" --listen "127.0.0.1:$((PORT + $1 - 1))" --data-dir "$WORK/n$1" "${@:2}" \
        </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
}
history_of() { get "$(url "$1")/cluster" 2>/dev/null | jq -r '.history // empty'; }
is_identified() { [ -n "$(history_of "$1")" ]; }
code_of() { curl -s -m 10 "$(url "$1")$2" | jq -r .code 2>/dev/null; }
is_out() { [ "$(code_of "$1" '/kv/config?consistency=stale')" = out_of_service ]; }
reads() { [ "$(status "$(url "$1")/readyz")" = 200 ] && [ "$(get "$(url "$1")/kv/config")" = "$2" ]; }
finds() { get "$(url "$1")/doctor" | jq -e --arg node "$2" '.findings[] | select(.code == "foreign_history" and .nodes == [$node])' >/dev/null; }
tolerates_one() { [ "$(get "$(url 1)/cluster" 2>/dev/null | jq .fault_tolerance)" = 1 ]; }
put() { get -X PUT "$(url "$1")/kv/$2" -d "$3" | jq .revision; }
restore() { "$PARLEY_BIN" restore "$WORK/$1" --name "n$2" --data-dir "$WORK/n$2" "${@:3}" >/dev/null; }

start_all
wait_ready
put 1 config old >/dev/null
for i in 1 2 3; do within 15 is_identified "$i"; done
first=$(history_of 1)
same "all nodes have the same identity" "$first $first" "$(history_of 2) $(history_of 3)"

# The same names bootstrap again, and a directory of the first cluster comes back.
end_all
mv "$WORK/n3" "$WORK/old-n3"
rm -rf "$WORK/n1" "$WORK/n2"
start_all
wait_ready
within 15 is_identified 1
check "another bootstrap has another identity" differs "$first" "$(history_of 1)"
put 1 config new >/dev/null
end KILL 3
rm -rf "$WORK/n3"
mv "$WORK/old-n3" "$WORK/n3"
start 3
check "a node with the old directory stops serving" within 15 is_out 3
same "it keeps its history" "$first" "$(history_of 3)"
check "the others go on" within 15 reads 1 new
check "their doctor names it" within 10 finds 1 n3

# The first node of a grown cluster loses its disk while all are down, and comes up first. Its orchestrator
# has failed to update its options.
end_all
rm -rf "$WORK"/n?
up 1 --orchestrated
up 2 --join "$(url 1)"
up 3 --join "$(url 1)"
within 40 tolerates_one
wait_ready
put 1 config old >/dev/null
end_all
rm -rf "$WORK/n1"
up 1
wait_ready
put 1 config new >/dev/null
up 2 --join "$(url 1)"
up 3 --join "$(url 1)"
check "a node that bootstrapped again stops once its peers are back" within 15 is_out 1
check "it says what to do" grep -q "move its data directory aside" <<<"$(curl -s "$(url 1)/readyz")"
check "and has a metric for it" grep -qx "parley_out_of_service 1" <<<"$(get "$(url 1)/metrics")"
check "the peers have the old data" within 15 reads 2 old
end_all
up 1
check "it stays out of service after a restart" within 15 is_out 1
end TERM 1
rm "$WORK/n1/foreign-history"
up 1
check "its own data are intact" within 15 reads 1 new
end TERM 1
mv "$WORK/n1" "$WORK/aside"
up 2 --join "$(url 1)"
up 3 --join "$(url 1)"
wait_ready
up 1 --join "$(url 2)"
check "with its directory moved aside it rejoins" within 30 reads 1 old

# Numbers. Prints a revision, a fencing token, a task id, a lease id, a message id and a receipt.
numbers() {
    local token
    put 1 counter x
    token=$(get -X POST "$(url 1)/locks/db/acquire?owner=me&ttl=1m" | jq .token)
    get -o /dev/null -X POST "$(url 1)/locks/db/release?token=$token"
    echo "$token"
    get "$(url 1)/tasks" --json '{"kind":"a"}' | jq -er .id
    get -X POST "$(url 1)/leases?ttl=1m" | jq -er .id
    get -X POST "$(url 1)/queues/q" -d m | jq -er .id
    get -o /dev/null -w '%header{parley-receipt}\n' -X POST "$(url 1)/queues/q/receive" | grep .
}
backup() { "$PARLEY_BIN" backup "$WORK/$1" --endpoints "$(url 1)" >/dev/null; }
restart_from() { end_all; rm -rf "$WORK"/n?; restore "$1" 1; up 1; wait_ready; }
get -o /dev/null -X PUT "$(url 1)/queues/q"
sleep 1
good=$(date -u +%Y-%m-%dT%H:%M:%S.%3NZ)
sleep 0.1
put 1 config mistake >/dev/null
backup a.parley
numbers >"$WORK/numbers.0"
restart_from a.parley
numbers >"$WORK/numbers.1"
restart_from a.parley
backup b.parley
numbers >"$WORK/numbers.2"
restart_from b.parley
numbers >"$WORK/numbers.3"
restart_from b.parley
numbers >"$WORK/numbers.4"
column() { for n in 0 1 2 3 4; do sed -n "$1p" "$WORK/numbers.$n"; done; }
line=0
for kind in revision token "task id" "lease id" "message id" receipt; do
    same "no $kind repeats in four restores of two backups" 5 "$(column $((++line)) | sort -u | wc -l)"
done
check "revisions grow" sort -nc <(column 1)
check "fencing tokens grow" sort -nc <(column 2)
check "and stay below 2^53" test "$(column 2 | tail -1)" -lt $((1 << 53))
same "a wait from an earlier history gets the present value" 200 \
    "$(status "$(url 1)/kv/config?wait=2s&after=$(column 1 | sed -n 4p)")"

# One member is restored differently.
end_all
rm -rf "$WORK"/n?
second=(--cluster-name second --cluster "$(cluster)")
restore a.parley 1 "${second[@]}" --at "$good"
restore a.parley 3 "${second[@]}"
up 1 "${second[@]}"
up 3 "${second[@]}"
check "two members with different data find each other" within 15 finds 1 n3
same "and elect no leader" 503 "$(status "$(url 1)/kv/config?timeout=1s")"
restore a.parley 2 "${second[@]}" --at "$good"
up 2 "${second[@]}"
check "the majority serves its data" within 15 reads 2 old
check "the other member stops serving" within 15 is_out 3
end TERM 3
rm -rf "$WORK/n3"
restore a.parley 3 "${second[@]}" --at "$good"
up 3 "${second[@]}"
check "restored like the others, it joins them" within 15 reads 3 old
