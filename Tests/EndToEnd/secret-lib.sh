# shellcheck shell=bash
# Clusters with a secret, and a load that checks writes and locks. Sourced after lib.sh.
address() { echo "127.0.0.1:$((PORT + $1 - 1))"; }
url() { echo "${SCHEME:-https}://$(address "$1")"; }
publish() { cat >"$1.tmp" && mv "$1.tmp" "$1"; } # publish FILE: replaces it with the input, atomically
log_in() { "$PARLEY_BIN" login --secret-file "$1" --context secret --endpoints "$(SCHEME=https endpoints)" >/dev/null; }
is_ready() { [ "$(status -k "$(url "$1")/readyz")" = 200 ]; }
await_ready() { local i; for i in "$@"; do within 60 is_ready "$i" || return; done; }
findings() { { "$PARLEY_BIN" doctor --json 2>/dev/null || true; } | jq -c "[.findings[] | select(.code | test(\"$1\")) | .$2]"; }
has_findings() { [ "$(findings "$1" code | jq length)" = "$2" ]; }

add_user() { # add_user NAME: a user that may do what the load does
    "$PARLEY_BIN" role set load --allow 'read,write=kv:load/*' --allow 'acquire=locks:load' >/dev/null &&
        "$PARLEY_BIN" user set "$1" --role load >/dev/null
}

# The load reads its scheme and its curl options from these files before each request.
configure_load() { printf '%s\n' "$@" | publish "$WORK/load.options"; }

# load_request METHOD PATH [ARG...]: tries the nodes in turn, as a client does. Any 4xx status is final.
load_request() {
    local until=$((SECONDS + 30)) options answer
    while [ "$SECONDS" -lt "$until" ]; do
        mapfile -t options <"$WORK/load.options"
        answer=$(curl -s -m 5 -w '\n%{http_code}' "${options[@]:1}" -X "$1" "${@:3}" \
            "${options[0]}://$(address $((RANDOM % 3 + 1)))$2") || true
        case ${answer##*$'\n'} in
            2*) echo "${answer%$'\n'*}" && return ;;
            4*) break ;;
        esac
        sleep 0.05
    done
    echo "$1 $2: $answer" >>"$WORK/load.failures"
    return 1
}

start_load() {
    rm -f "$WORK"/load.stop
    : >"$WORK/load.failures"
    : >"$WORK/load.written"
    LOCK=$(load_request POST '/locks/load/acquire?owner=load&ttl=20s' | jq -r .token)
    (
        trap - EXIT ERR
        for ((n = 0; n < 20000; n++)); do
            if [ -e "$WORK/load.stop" ] || ! kill -0 $$ 2>/dev/null; then break; fi
            if load_request PUT "/kv/load/$n" -d "$n" >/dev/null; then echo "load/$n" >>"$WORK/load.written"; fi
            ((n % 5)) || load_request POST "/locks/load/renew?token=$LOCK" >/dev/null || true
            sleep 0.02
        done
    ) &
    PID["load"]=$!
}

has_written() { [ "$(wc -l <"$WORK/load.written")" -ge "$1" ]; }
await_load() { within 60 has_written $(($(wc -l <"$WORK/load.written") + 10)); }
unread_keys() {
    load_request GET '/kv?prefix=load/&limit=10000' | jq -r '.items[].key' | sort >"$WORK/load.read" &&
        sort "$WORK/load.written" | comm -23 - "$WORK/load.read"
}

stop_load() { # stop_load WHAT
    check "$1: the load goes on" await_load
    touch "$WORK/load.stop"
    wait "${PID["load"]}"
    unset "PID[load]"
    no_output "$1: no request has failed" cat "$WORK/load.failures"
    no_output "$1: none of $(wc -l <"$WORK/load.written") writes is lost" unread_keys
    same "$1: the lock is still held" true "$(load_request GET "/locks/load/check?token=$LOCK" | jq .valid)"
}
