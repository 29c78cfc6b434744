#!/usr/bin/env bash
# `parley drill`: it measures what clients notice of a lost leader and of a cut, leaves the cluster as it was, also when it
# is stopped, and refuses clusters that nobody may disturb.
. "$(dirname "$0")/lib.sh"
export PARLEY_ENDPOINTS; PARLEY_ENDPOINTS=$(url 2)
holds() { json_holds "$1" "$WORK/result"; } # holds FILTER
drill() { # drill WORD...: the result is in the file, the exit code in CODE
    CODE=0
    timeout 60 "$PARLEY_BIN" drill --json "$@" >"$WORK/result" 2>"$WORK/told" </dev/null || CODE=$?
}
as_it_was() { # no fault is left on any node, and each takes a write
    local i
    for i in $NODES; do
        [ "$(curl -s -m 2 "$(url "$i")/faults" | jq '.items | length')" = 0 ] || return 1
        [[ $(status -m 2 -X PUT "$(url "$i")/kv/after" -d 1) = 20? ]] || return 1
    done
}
refused() { # refused CODE PATTERN WORD...
    local code=$1 pattern=$2
    shift 2
    drill "$@"
    if [ "$CODE" = "$code" ] && grep -qE -e "$pattern" "$WORK/told"; then ok "refused ($code): $(head -n 1 "$WORK/told")"
    else bad "drill $*: wanted exit $code and '$pattern', got $CODE: $(cat "$WORK/told")"; fi
}

refused 2 'slow-tape' slow-tape
refused 2 '--for' leader-loss --for 2h
start_all
wait_ready
refused 5 'enable-faults' partition
end_all
start_all --enable-faults
wait_ready

l=$(leader)
drill leader-loss --for 4s
same "exit code of a drill" 0 "$CODE"
say "$(jq -c '{timeline, without, usual_ms, operations}' "$WORK/result")"
check "what clients were told is linearizable" holds '.verdict == "linearizable" and .operations > 500'
check "through the lost leader there was no answer for as long as it was away" \
    holds "[.without[] | select(.node == \"n$l\") | .writes_ms, .reads_ms, .stale_reads_ms] | all(. > 3500)"
# An election takes half a second to a second, and more where processors are busy.
check "through the others there was one before" \
    holds "[.without[] | select(.node != \"n$l\") | .writes_ms, .reads_ms] | all(. > 300 and . < 3900)"
check "stale reads went on there" holds "[.without[] | select(.node != \"n$l\") | .stale_reads_ms < .writes_ms / 2] | any"
check "the timeline has the loss, the next leader and the end" \
    holds "[.timeline[].event] | (.[0] | startswith(\"n$l, the leader\")) and any(.[1:][]; test(\"leads in term\")) and any(. == \"n$l resumes\")"
check "the cluster is as it was" within 10 as_it_was
same "and has no keys of the drill" 0 "$(get "$(url 1)/kv?prefix=parley-drill/&count" | jq .count)"

drill slow-disk --for 1s
same "exit code of a drill with a slow disk" 0 "$CODE"
check "which is the leader's" holds '.timeline[0].event | test("the disk of n[123], the leader, takes 300 ms longer")'
check "and is well again" within 5 as_it_was

drill overload --for 3s
same "exit code of an overload drill" 0 "$CODE"
same "which removes its keys" 0 "$(get "$(url 1)/kv?prefix=parley-drill/&count" | jq .count)"

# Stopped in the middle, a drill undoes what it did, and judges what there is.
"$PARLEY_BIN" drill partition --for 30s >"$WORK/told" 2>&1 </dev/null &
cut_off() { grep -q "can't reach" "$WORK/told"; }
check "a cut is told as it begins" within 10 cut_off
sleep 0.5
began=$SECONDS
kill -TERM $!
code=0; wait $! || code=$?
same "exit code of a drill that was stopped" 0 "$code"
check "it ended soon" [ $((SECONDS - began)) -lt 10 ]
check "with a verdict" grep -q '^verdict: linearizable' "$WORK/told"
check "and the cut is healed" within 5 as_it_was
