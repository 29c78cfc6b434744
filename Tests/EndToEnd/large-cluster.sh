#!/usr/bin/env bash
# Three voters and 97 hosts with 300 namespaces keep their leaders while hosts join, while idle and under writes.
# MEMBERS is the size of the cluster, and IDLE the idle time in seconds. Each member preallocates about 133 MiB of disk.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
MEMBERS=${MEMBERS:-100} IDLE=${IDLE:-300}
NAMESPACES=$((3 * MEMBERS))
term() { get "$(url 1)/leader" | jq .term; }
# Counted in the logs, because a request would wake each group.
elections() { cat "$WORK"/n*.log | grep -c -- '-> candidate'; }
has_caught_up() { [ "$(curl -s -m 5 "$(url "$1")/kv/k/1000?consistency=stale")" = x ]; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
cpu_ticks() { local pid; for pid in "${PID[@]}"; do cat "/proc/$pid/stat"; done | awk '{n += $14 + $15} END {print n}'; }

start_all
wait_ready
first_term=$(term)
for ((i = 4; i <= MEMBERS; i++)); do
    "$PARLEY_BIN" serve --name "n$i" --listen "127.0.0.1:$((PORT + i - 1))" --data-dir "$WORK/n$i" \
        --join "$(url 1)" --as host </dev/null >>"$WORK/n$i.log" 2>&1 &
    PID[$i]=$!
    within 60 is_ready "$i"
done
same "all nodes are members" "$MEMBERS" "$(get "$(url 1)/members" | jq '.items | length')"
same "no election while they joined" "$first_term" "$(term)"
same "the doctor reports no lost datagrams for the new members" 0 \
    "$(get "$(url 1)/doctor" | jq '[.findings[] | select(.code == "datagrams_lost")] | length')"
for ((i = 1; i <= NAMESPACES; i++)); do
    get -X PUT "$(url 1)/ns/g$i" --json '{}' >/dev/null
    get -X PUT "$(url 1)/ns/g$i/kv/k" -d x >/dev/null
done

sleep 30
first_elections=$(elections)
before=$(cpu_ticks)
sleep "$IDLE"
percent=$((($(cpu_ticks) - before) / IDLE))
same "no election in $IDLE idle seconds" "$first_elections" "$(elections)"
say "all idle nodes together use $percent % of a core"
check "which is within half a core" test "$percent" -le 50
seconds=$(get -o "$WORK/doctor" -w '%{time_total}' "$(url 1)/doctor")
check "the doctor responds within 2 s ($seconds)" jq -en "$seconds < 2"
no_output "and finds nothing" jq -r '.findings[] | select(.severity != "info") | .detail' "$WORK/doctor"

served=0
for ((i = 1; i <= NAMESPACES; i++)); do
    values=$(curl -s -m 60 --parallel --parallel-max 4 "http://127.0.0.1:[$PORT-$((PORT + MEMBERS - 1))]/ns/g$i/kv/k" 2>/dev/null)
    if [ "${#values}" = "$MEMBERS" ]; then served=$((served + 1)); fi
done
same "every node serves every namespace" "$NAMESPACES" "$served"
first_term=$(term)
get -m 120 --no-progress-meter --parallel --parallel-max 16 -X PUT "$(url 1)/kv/k/[1-1000]" -d x >/dev/null
check "1,000 writes reach the last member" within 30 has_caught_up "$MEMBERS"
same "no election under writes" "$first_term" "$(term)"
check "no follower saw its leader's connections close" omits 'connections.*closed' cat "$WORK"/n*.log
