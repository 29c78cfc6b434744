#!/usr/bin/env bash
# Three voters and many learners keep their leader while members join, while idle and under writes.
# MEMBERS is the size of the cluster. Each member preallocates about 133 MiB of disk.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
MEMBERS=${MEMBERS:-80}
term() { get "$(url 1)/leader" | jq .term; }
has_caught_up() { [ "$(curl -s -m 5 "$(url "$1")/kv/k/1000?consistency=stale")" = x ]; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }

start_all
wait_ready
first_term=$(term)
for ((i = 4; i <= MEMBERS; i++)); do
    "$PARLEY_BIN" serve --name "n$i" --listen "127.0.0.1:$((PORT + i - 1))" --data-dir "$WORK/n$i" \
        --join "$(url 1)" --as learner </dev/null >>"$WORK/n$i.log" 2>&1 &
    PID[$i]=$!
    within 60 is_ready "$i"
done
same "all nodes are members" "$MEMBERS" "$(get "$(url 1)/members" | jq '.items | length')"
same "no election while they joined" "$first_term" "$(term)"
same "the doctor reports no lost datagrams for the new members" 0 \
    "$(get "$(url 1)/doctor" | jq '[.findings[] | select(.code == "datagrams_lost")] | length')"

sleep 45
same "no election in 45 idle seconds" "$first_term" "$(term)"
get -m 120 --no-progress-meter --parallel --parallel-max 16 -X PUT "$(url 1)/kv/k/[1-1000]" -d x >/dev/null
check "1,000 writes reach the last member" within 30 has_caught_up "$MEMBERS"
same "no election under writes" "$first_term" "$(term)"
same "no follower saw its leader's connections close" 0 "$(cat "$WORK"/n*.log | grep -c 'connections.*closed' || true)"
