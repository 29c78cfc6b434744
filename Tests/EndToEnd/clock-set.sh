#!/usr/bin/env bash
# Clocks that are wrong when a machine starts and are set right later, and time in which nodes and machines stand still:
# what is due at a time of day is due then, and nobody believes for too long what he holds.
. "$(dirname "$0")/lib.sh"
FAKE=$(ls /usr/lib/*/faketime/libfaketimeMT.so.1 | head -1)
# Timers go by the monotonic clock, which never jumps.
export FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_CACHE_DURATION=1
# The shell has what the preloaded library adds to the environment before the program looks for its arguments there.
printf '#!/bin/sh\nexec "%s" "$@"\n' "$PARLEY_BIN" >"$WORK/parley" && chmod +x "$WORK/parley"
PARLEY_BIN=$WORK/parley
set_clock() { echo "$2" >"$WORK/clock$1.tmp" && mv "$WORK/clock$1.tmp" "$WORK/clock$1"; }
run() { FAKETIME_TIMESTAMP_FILE=$WORK/clock$1 LD_PRELOAD=$FAKE start "$@"; }
after() { date -u -d "+$1 seconds" +%FT%TZ; }
# How many seconds a time is from now.
away() { echo $(($(date -u -d "$1" +%s) - $(date +%s))); }
near() { local s; s=$(away "$1"); [ "${s#-}" -le "$2" ]; }
put() { get -X PUT "$1/kv/clock" -d "$RANDOM" >/dev/null; }
last_time() { get "$1/kv/clock?history&limit=1000" | jq -r '.items[-1].time'; }
add() { get "$(url "$1")/tasks" --json "{\"kind\":\"$2\",\"run_at\":\"$3\"}" | jq -r .state; }

say "three nodes, one of them two hours ahead"
set_clock 1 +2h; set_clock 2 +0; set_clock 3 +0
for i in $NODES; do run "$i"; done
wait_ready
get -X POST "$(url 2)/leader/transfer?to=n1" >/dev/null || true
for i in $NODES; do put "$(url "$i")"; done
check "a new cluster's time is right ($(away "$(last_time "$(url 1)")") s off)" near "$(last_time "$(url 1)")" 3
for round in 1 2 3; do
    end_all
    run 1; run 2
    within 10 put "$(url 1)" || bad "no write"
    time=$(last_time "$(url 1)")
    check "so it is after start $round of two of them, of which n$(leader) leads ($(away "$time") s off)" near "$time" 30
done
get -X POST "$(url 2)/leader/transfer?to=n1" >/dev/null || true
sleep 6
put "$(url 1)"
same "the wrong one leads" 1 "$(leader)"
check "two clocks that differ don't take the time ahead ($(away "$(last_time "$(url 1)")") s off)" near "$(last_time "$(url 1)")" 3
same "a task for in ten minutes waits" waiting "$(add 1 later "$(after 600)")"
same "one for a minute ago does not" ready "$(add 1 now "$(after -60)")"
end_all

say "all three two hours ahead, then set right"
rm -rf "$WORK"/n?
for i in $NODES; do set_clock "$i" +2h; run "$i"; done
wait_ready
put "$(url 1)"
get -X PUT "$(url 1)/schedules/each" --json '{"cron":"* * * * *","task":{"kind":"tick"}}' >/dev/null
for i in $NODES; do set_clock "$i" +0; done
sleep 2
waits() { [ "$(add 1 later "$(after 600)")" = waiting ]; }
check "a task for in ten minutes waits" within 15 waits
same "one for in four seconds, too" waiting "$(add 1 soon "$(after 4)")"
claimed=$(get -X POST "$(url 2)/tasks/claim?worker=w&kinds=soon&wait=9s")
check "and comes in time" grep -q soon <<<"$claimed"
end_all

say "a copy that nobody has confirmed since the start"
rm -rf "$WORK"/n?
for i in $NODES; do run "$i"; done
wait_ready
put "$(url 1)"
same "one that was is fresh" 200 "$(status "$(url 3)/kv?consistency=stale&max_lag=10s")"
end_all
run 3
check "is shown to who does not care" within 10 get -o /dev/null "$(url 3)/kv?consistency=stale"
same "and not to who asks for a limit" 503 "$(status "$(url 3)/kv?consistency=stale&max_lag=1000h")"
end_all

say "a machine that is suspended"
if command -v cc >/dev/null; then
    cat >"$WORK/slept.c" <<'C'
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
// The machine has slept for so many seconds as a file says: only the clock that counts from its start knows.
int clock_gettime(clockid_t clock, struct timespec *time) {
    int answer = (int)syscall(SYS_clock_gettime, clock, time);
    FILE *file = clock == CLOCK_BOOTTIME ? fopen(getenv("SLEPT"), "r") : NULL;
    long seconds = 0;
    if (file != NULL && fscanf(file, "%ld", &seconds) == 1) time->tv_sec += seconds;
    if (file != NULL) fclose(file);
    return answer;
}
C
    cc -shared -fPIC -o "$WORK/slept.so" "$WORK/slept.c"
    export SLEPT=$WORK/slept PARLEY_ENDPOINTS; PARLEY_ENDPOINTS=$(endpoints)
    echo 0 >"$SLEPT"
    rm -rf "$WORK"/n?
    for i in $NODES; do run "$i"; done
    wait_ready
    held() { [ "$(get "$(url 1)/locks/deploy" | jq .held)" = true ]; }
    LD_PRELOAD=$WORK/slept.so "$PARLEY_BIN" lock deploy --ttl 60s -- sleep 30 2>"$WORK/lost" & HOLDER=$!
    within 10 held || bad "the lock is not held"
    sleep 1
    echo 70 >"$SLEPT"
    CODE=0 BEGUN=$SECONDS
    wait "$HOLDER" || CODE=$?
    same "a command that slept for longer than its lock lasts is stopped" 76 "$CODE"
    check "at once ($((SECONDS - BEGUN)) s)" [ $((SECONDS - BEGUN)) -le 5 ]
else
    skip "the suspended machine needs a C compiler"
fi
