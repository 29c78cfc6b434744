#!/usr/bin/env bash
# The backups of a deleted namespace expire after 30 days, once two passes a day of uptime apart agree.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
backups=$WORK/backups
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)" </dev/null; }
has_backups() { compgen -G "$backups/ns-$1/*.parley" >/dev/null; }
is_empty() { test -z "$(ls "$backups/ns-$1")"; }
minutes=0
pass() { # pass MINUTES: advances both of the node's clocks
    minutes=$((minutes + $1))
    echo "+${minutes}m" >"$WORK/clock.new"
    mv "$WORK/clock.new" "$WORK/clock"
    sleep 1.5
    within 20 get -o /dev/null -X PUT "$(url 1)/kv/k" -d "$minutes"
    within 20 get -o /dev/null -X PUT "$(url 1)/ns/live/kv/k" -d "$minutes"
    sleep 1.5
}

echo +0 >"$WORK/clock"
# libfaketime changes the environment, in which the program could then not find its arguments.
printf '#!/bin/sh\nexec "%s" "$@"\n' "$PARLEY_BIN" >"$WORK/wrapper"
chmod +x "$WORK/wrapper"
PARLEY_BIN=$WORK/wrapper LD_PRELOAD=$(compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1') FAKETIME_TIMESTAMP_FILE=$WORK/clock \
    FAKETIME_CACHE_DURATION=1 start 1 --backup-to "$backups"
wait_ready
for name in live gone; do
    parley ns create "$name" >/dev/null
    within 20 has_backups "$name"
done
parley ns delete gone --confirm gone >/dev/null
within 20 grep -q 'its namespace was deleted' "$WORK/n1.log"

pass $((31 * 1440))
pass 11
check "one pass deletes nothing" has_backups gone
expires() { pass 1441; is_empty gone; }
check "a later one deletes the namespace's files" within 60 expires
check "but not those of a live one" has_backups live
