#!/usr/bin/env bash
# A machine boots with its clock two hours ahead, and the clock is then corrected. Tasks and schedules must follow
# the corrected clock.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
libraries=(/usr/lib/*/faketime/libfaketimeMT.so.1)
if [ ! -e "${libraries[0]}" ]; then
    skip "needs libfaketime"
    exit 0
fi
NODES=1
# The library changes the environment, after which the program can't find its arguments. A shell in between avoids that.
printf '#!/bin/sh\nexec "%s" "$@"\n' "$PARLEY_BIN" >"$WORK/parley"
chmod +x "$WORK/parley"
PARLEY_BIN=$WORK/parley
echo +2h >"$WORK/clock"
LD_PRELOAD=${libraries[0]} FAKETIME_TIMESTAMP_FILE=$WORK/clock FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1 start 1
wait_ready
get -o /dev/null -X PUT "$(url 1)/kv/a" -d 1
echo +0 >"$WORK/clock"
sleep 2

run_at=$(date -u -d '+600 seconds' +%FT%TZ)
same "a task that is due in ten minutes waits" waiting \
    "$(get "$(url 1)/tasks" --json "{\"kind\":\"later\",\"run_at\":\"$run_at\"}" | jq -r .state)"
next=$(get -X PUT "$(url 1)/schedules/each" --json '{"cron":"* * * * *","task":{"kind":"tick"}}' | jq -er .next)
remaining=$(($(date -d "$next" +%s) - $(date +%s)))
check "a schedule for every minute is due within two ($remaining s)" test "$remaining" -le 120
