#!/usr/bin/env bash
# SIGTERM under load: the leader hands over at once, nothing fails for good, the process ends by itself with 0.
. "$(dirname "$0")/lib.sh"
start_all
wait_ready
: >"$WORK/failures"
for round in 1 2 3; do
    l=$(leader)
    other=$((l % 3 + 1))
    for w in 1 2 3 4; do
        (
            for n in $(seq 60); do
                code=$(status -X PUT "$(url $other)/kv/s$round-$w-$n" -d x)
                [ "$code" = 201 ] || echo "$code" >>"$WORK/failures"
            done
        ) &
        writers="${writers:-} $!"
    done
    ( # whoever asks the node itself is answered or refused, never left without knowing
        for n in $(seq 500); do
            curl -s -m 15 -o /dev/null -X PUT "$(url "$l")/kv/s$round-$n" -d x && continue
            code=$?
            [ "$code" = 7 ] || echo "curl-$code" >>"$WORK/failures"
            break
        done
    ) &
    writers="$writers $!"
    sleep 0.1
    term=$(get "$(url $other)/leader" | jq .term)
    began=$(date +%s%3N)
    signal TERM "$l"
    for _ in $(seq 200); do
        answer=$(curl -fs -m 1 "$(url $other)/leader" || true)
        [ -n "$answer" ] && [ "$(jq .term <<<"$answer")" -gt "$term" ] && break
        sleep 0.005
    done
    check "n$other answers with a later term" [ "$(jq .term <<<"${answer:-null}")" -gt "$term" ]
    # Not when curl saw it, which waits for its turn behind the writers, but when the node did.
    known=$(awk '/ leader known / { time = $1 } END { print time }' "$WORK/n$other.log")
    handed=$(($(date -d "$known" +%s%3N) - began))
    STATUS=0
    wait "${PID[$l]}" || STATUS=$?
    unset "PID[$l]"
    same "exit code of n$l" 0 "$STATUS"
    check "n$l handed over in $handed ms" [ "$handed" -ge 0 -a "$handed" -lt 500 ]
    wait $writers
    writers=
    start "$l"
    wait_ready
done
no_output "writes that failed" sort "$WORK/failures"
