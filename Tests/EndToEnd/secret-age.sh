#!/usr/bin/env bash
# Ten years without an operator. The clocks of the nodes and their client advance in steps; STEP_DAYS of 19 lets no
# certificate expire, and larger ones, as after a suspension, let all expire at once.
. "$(dirname "$0")/lib.sh"
. "$(dirname "$0")/secret-lib.sh"
: "${STEP_DAYS:=19}"
cd "$WORK"
FAKE=$(find /usr/lib/*/faketime -name libfaketimeMT.so.1 | head -1)
export FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_CACHE_DURATION=1 FAKETIME_TIMESTAMP_FILE=$WORK/clock
"$PARLEY_BIN" secret | publish secret
"$PARLEY_BIN" ca --secret-file secret >ca.crt
printf '#!/bin/sh\nexport LD_PRELOAD="%s"\nexec sh -c '\''exec "$@"'\'' sh "%s" "$@"\n' "$FAKE" "$PARLEY_BIN" >parley
chmod +x parley
PARLEY_BIN=$WORK/parley
day=0
set_day() { day=$1 && echo "+${day}d" | publish clock; }
set_day 0
start_all --secret-file secret
await_ready 1 2 3
log_in secret
add_user app
token=$("$PARLEY_BIN" token create --user app | tail -1)
call() { LD_PRELOAD=$FAKE curl -fs -m 5 --cacert ca.crt -H "Authorization: Bearer $token" "$@"; }
is_fresh() { # the node's certificate has 20 to 30 days left
    local end
    end=$(LD_PRELOAD=$FAKE openssl s_client -connect "$(address "$1")" </dev/null 2>/dev/null | openssl x509 -noout -enddate 2>/dev/null) &&
        end=$((($(date -d "${end#*=}" +%s) - $(date +%s)) / 86400 - day)) && [ "$end" -ge 19 ] && [ "$end" -le 30 ]
}
serves() { is_fresh "$1" && call -o /dev/null -X PUT "$(url "$1")/kv/load/day" -d "$day"; }
all_serve() { local i; for i in "${!PID[@]}"; do within 30 serves "$i" || return; done; }
advance_to() {
    while [ "$day" -lt "$1" ]; do
        set_day $((day + STEP_DAYS))
        all_serve || return
    done
}

check "the nodes renew for a year" advance_to 365
end TERM 3
check "two go on while the third is off" advance_to 500
start 3 --secret-file secret
check "the third returns long after its certificate's end" all_serve
check "they reach the tenth year" advance_to 3653
set_day $((day + 400))
check "they recover from a step past the end of all certificates" all_serve
set_day $((day - 400))
check "and from a step back before their start" all_serve
same "the last write is there" "$day" "$(call "$(url 3)/kv/load/day")"
log_in secret
check "the secret still logs in, and the doctor finds no fault with the certificates" has_findings 'certificate|secret' 0
