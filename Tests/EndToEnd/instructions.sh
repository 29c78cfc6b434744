#!/usr/bin/env bash
# A performance regression guard for noisy machines: callgrind counts the instructions that nodes execute per request, and
# instruction-limits.txt has the limits. KEEP=DIRECTORY saves each workload's profiles for callgrind_annotate.
#
# The counts must not depend on timing. One request is outstanding at a time, so no batches form. Timers and background jobs
# only add instructions, so the lowest round counts, and a workload that is over its limit gets more rounds.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
LIMITS=$(dirname "$0")/instruction-limits.txt
MIN_ROUNDS=4 MAX_ROUNDS=30 REQUESTS=30
VALUE=$(printf '%0256d' 0)
KEYS="key/[1001-$((1000 + 20 * REQUESTS)):20]" # curl expands this to $REQUESTS keys

start_counted() { # starts $NODES. Zeroing the spare log segment is paced by time, and is not counted
    local node
    for node in $NODES; do
        SWIFT_DETERMINISTIC_HASHING=1 valgrind --quiet --tool=callgrind --instr-atstart=no \
            --toggle-collect='*prepareSlice*' --collect-atstart=yes \
            --vgdb-prefix="$WORK/vgdb" --callgrind-out-file="$WORK/profile$node" \
            "$PARLEY_BIN" serve --name "n$node" --listen "127.0.0.1:$((PORT + node - 1))" --data-dir "$WORK/n$node" \
            --cluster "$(cluster)" --threads 1 --heartbeat-interval 1s --election-timeout 10s </dev/null >>"$WORK/n$node.log" 2>&1 &
        PID[$node]=$!
    done
}
callgrind() { # callgrind COMMAND...: sends a monitor command to $NODES. They poll for it, so ptrace is not needed
    local node senders=() sender
    for node in $NODES; do
        timeout 60 vgdb --vgdb-prefix="$WORK/vgdb" --pid="${PID[$node]}" --max-invoke-ms=0 "$@" >>"$WORK/n$node.log" 2>&1 &
        senders+=($!)
    done
    for sender in "${senders[@]}"; do wait "$sender"; done
}
find_leader() { local node; node=$(leader) && [ -n "$node" ] && LEADER=$(url "$node"); }
prepare() { # loads the keys and starts counting
    wait_ready
    within 120 find_leader
    jq -nc --arg value "$VALUE" 'range(1000; 2000) | {key: "key/\(.)", $value}' |
        get -m 60 "$LEADER/kv?timeout=30s" --data-binary @- >/dev/null
    same "the keys are loaded" 1000 "$(get "$LEADER/kv?count" | jq .count)"
    callgrind instrumentation on
}
measure() { # measure WORKLOAD PATH [CURL_ARGUMENT...]
    local round count lowest=0 limit
    limit=$(awk -v workload="$1" '$1 == workload { print $2 }' "$LIMITS")
    for ((round = 0; round < MIN_ROUNDS || (lowest > limit && round < MAX_ROUNDS); round++)); do
        rm -f "$WORK"/profile?.*
        get -m 60 --fail-early "$LEADER$2" "${@:3}" >/dev/null
        callgrind dump
        count=$(awk -v requests=$REQUESTS '$1 == "totals:" { sum += $2 } END { printf "%d", sum / requests }' "$WORK"/profile?.*)
        if ((round == 0 || count < lowest)); then lowest=$count; fi
    done
    if [ -n "${KEEP:-}" ]; then mkdir -p "$KEEP/$1" && cp "$WORK"/profile?.* "$KEEP/$1"; fi
    check "$1: $lowest instructions per request, with a limit of $limit" test "$lowest" -le "$limit"
    # This fails if nothing was counted, or if the limit has become too loose to catch a regression.
    check "$1: the count is at least a third of the limit" test $((3 * lowest)) -ge "$limit"
}

if [ "${1:-}" = replicated ]; then
    # With two nodes, every request waits for the follower.
    NODES="1 2" PREFIX=replicated-
else
    NODES=1 PREFIX=
fi
start_counted
prepare
measure "${PREFIX}put" "/kv/$KEYS" -X PUT --data-binary "$VALUE"
measure "${PREFIX}get" "/kv/$KEYS"
[ -n "$PREFIX" ] || measure range "/kv?start=$KEYS&limit=100"
