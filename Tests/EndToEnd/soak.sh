#!/usr/bin/env bash
# Mixed traffic on a constant amount of data, while members join, restart and leave. After the warm-up, each node's memory,
# descriptors and data directory must stay flat, and at the end the replicas must agree. Part of .ci/extended.
#   SOAK_SECONDS  the whole run (1200)    SOAK_WARMUP  until the caches and the log have their final size (420)
# n1 and n2 run throughout, so that a leak adds up. n3 restarts. The fourth member is a new node each time.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
duration=${SOAK_SECONDS:-1200} warmup=${SOAK_WARMUP:-420}
driver=$(dirname "$0")/soak.py
flags=(--memory-limit 256MiB --snapshot-log-size 16MiB)
guest=3 # the number of the latest fourth member

parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1),$(url 2)"; }
quiet() { "$@" >/dev/null; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
has_voters() { [ "$(get "$(url 1)/raft" | jq -r '.configuration | .voters + .outgoing | join(" ")')" = "$1" ]; }
has_members() { [ "$(get "$(url 1)/cluster" | jq .level)" -ge 2 ] && quiet parley members promote n1 2>/dev/null; }
guest_port() { echo $((PORT + 3 + guest % 2)); }
join() { # join [FLAG...]
    guest=$((guest + 1))
    "$PARLEY_BIN" serve --name "n$guest" --listen "127.0.0.1:$(guest_port)" --data-dir "$WORK/n$guest" --join "$(url 1)" \
        "${flags[@]}" "$@" </dev/null >>"$WORK/n$guest.log" 2>&1 &
    PID[$guest]=$!
    within 60 has_voters "n1 n2 n3 n$guest"
}
discard() { end "$1" "$2"; rm -rf "${WORK:?}/n$2"; } # discard SIGNAL NODE
replace() { discard KILL "$guest"; join --replace "n$guest"; }
remove() { quiet parley members remove "n$guest" --wait 30s && discard TERM "$guest"; }
restart() { end "$1" 3; start 3 "${flags[@]}"; within 60 is_ready 3; }
transfer() { within 20 quiet parley transfer "n$1"; }
disturb() {
    case $(($1 % 8)) in
    0) check "a node joins" join ;;
    1) check "n2 takes the lead" transfer 2 ;;
    2) check "a dead member is replaced" replace ;;
    3) check "n3 restarts" restart TERM ;;
    4) check "n3 takes the lead" transfer 3 ;;
    5) check "a member is removed" remove ;;
    6) check "n3 recovers from a crash" restart KILL ;;
    7) check "n1 takes the lead" transfer 1 ;;
    esac
}
sample() { # a line for each node: seconds, node, anonymous memory in KiB, descriptors, data directory in KiB
    local i name descriptors
    for i in "${!PID[@]}"; do
        name=n$i
        [ "$i" -le 3 ] || name=guest
        descriptors=("/proc/${PID[$i]}/fd"/*)
        # du fails if a file is removed under it, and still prints the total.
        echo "$((SECONDS - began)) $name $(awk '/^RssAnon/ { print $2 }' "/proc/${PID[$i]}/status") ${#descriptors[@]}" \
            "$({ du -sk "$WORK/n$i" 2>/dev/null || true; } | cut -f1)"
    done | sort -k2 | tee -a "$WORK/samples"
}

start_all "${flags[@]}"
wait_ready
within 20 has_members
quiet get -X PATCH "$(url 1)/compaction?max_age=10s&min_revisions=500&max_revisions=1000&max_bytes=16777216"
python3 "$driver" traffic "$duration" "$PORT" $((PORT + 1)) $((PORT + 2)) &
traffic=$!
trap 'code=$?; [ -z "$traffic" ] || kill "$traffic" 2>/dev/null || true; finish "$code"' EXIT

began=$SECONDS round=0
say "samples: seconds, node, anonymous memory (KiB), descriptors, data directory (KiB)"
while [ $((SECONDS - began)) -lt "$duration" ] && [ "$failed" = 0 ]; do
    sleep 5
    sample
    [ $((round % 2)) = 1 ] || disturb $((round / 2))
    round=$((round + 1))
done
[ "$failed" = 0 ]
check "every kind of traffic was served" wait "$traffic"
traffic=
if [ "$duration" -gt "$warmup" ]; then
    check "memory, descriptors and disk stay flat" python3 "$driver" judge "$warmup" "$WORK/samples"
else
    skip "growth is not checked: the run ended within the warm-up of $warmup s"
fi
same "the data kept their size" 200 "$(get "$(url 1)/kv?prefix=data/&count" | jq .count)"
check "the replicas agree" parley verify
