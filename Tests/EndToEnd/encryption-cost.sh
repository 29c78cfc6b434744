#!/usr/bin/env bash
# What TLS and tokens cost: two clusters take turns, one with neither, one with both and with certificates between its nodes.
# A benchmark: it reports the CPU per request (about 1.4 times) and the p99 of puts beside 1,000 handshakes a second, and fails
# only if it can't measure. Run it with .ci/extended, on a release build and a quiet machine. Needs wrk.
#   ROUNDS  how many turns (61)    PARTS  which of "get put handshakes"
. "$(dirname "$0")/lib.sh"
ROUNDS=${ROUNDS:-61} PARTS=${PARTS:-get put handshakes}
certs=$WORK/certs
url() { echo "$([ "$1" -le 3 ] && echo http || echo https)://127.0.0.1:$((PORT + $1 - 1))"; }
median() { sort -g | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }

start_all
wait_ready
plain=$(url "$(leader)")

NODES="4 5 6"
"$PARLEY_BIN" certs "$certs" --node n4=127.0.0.1 --node n5=127.0.0.1 --node n6=127.0.0.1 --client root >/dev/null
export CURL_HOME=$WORK PARLEY_CA=$certs/ca.crt PARLEY_CLIENT_CERT=$certs/root.crt PARLEY_CLIENT_KEY=$certs/root.key
printf 'cacert = "%s"\ncert = "%s"\nkey = "%s"\n' "$PARLEY_CA" "$PARLEY_CLIENT_CERT" "$PARLEY_CLIENT_KEY" >"$WORK/.curlrc"
for i in $NODES; do start "$i" --tls-cert "$certs/n$i.crt" --tls-key "$certs/n$i.key" --tls-client-ca "$PARLEY_CA"; done
wait_ready
safe=$(url "$(leader)")
export PARLEY_ENDPOINTS=$safe
within 20 "$PARLEY_BIN" auth bootstrap >/dev/null 2>&1
"$PARLEY_BIN" role set app --allow 'read,write=kv:app/*' >/dev/null
"$PARLEY_BIN" user set service --role app >/dev/null
token=$("$PARLEY_BIN" token make --user service --ttl 1h)
"$PARLEY_BIN" auth enable >/dev/null

value=$(head -c 256 /dev/zero | tr '\0' x)
for cluster in "$plain" "$safe"; do get -o /dev/null -X PUT "$cluster/kv/app/key" -d "$value"; done
: >"$WORK/get.lua"
printf 'wrk.method = "PUT"\nwrk.body = "%s"\n' "$value" >"$WORK/put.lua"

busy() { # busy NODES: the nanoseconds of CPU that they have had
    local i
    for i in $1; do cat /proc/"${PID[$i]}"/task/*/schedstat; done | awk '{ sum += $1 } END { printf "%.0f\n", sum }'
}
served() { get "$1/metrics" | awk '/^parley_http_requests_total.*kv.*"20/ { sum += $NF } END { print sum + 0 }'; }
# The clients keep their connections and stand still between their turns, which are short: a machine's speed drifts.
connect() { # connect CLIENT OPERATION URL [ARG...]
    wrk -t1 -c64 -d10m --timeout 1m -s "$WORK/$2.lua" "${@:4}" "$3/kv/app/key" >/dev/null &
    PID[$1]=$!
    sleep 3
    signal STOP "$1"
}
cost() { # cost CLIENT NODES URL: microseconds of CPU for a request
    local count took
    count=$(served "$3") took=$(busy "$2")
    signal CONT "$1"
    sleep 0.25
    signal STOP "$1"
    took=$(($(busy "$2") - took))
    awk "BEGIN { printf \"%.1f\", $took / 1000 / ($(served "$3") - $count) }"
}
report() { # report NAME: prints the medians of the lines "without with" of a file, and of their ratios
    local ratio
    awk '!($1 > 0 && $2 > 0) { invalid = 1 } END { exit invalid || !NR }' "$WORK/pairs" || { bad "$1: no valid measurements"; return; }
    ratio=$(awk '{ printf "%.2f\n", $2 / $1 }' "$WORK/pairs" | median)
    ok "$1: $(cut -d' ' -f2 "$WORK/pairs" | median) instead of $(cut -d' ' -f1 "$WORK/pairs" | median), $ratio times as much"
}
requests() { # requests OPERATION
    local without with
    connect plain "$1" "$plain"
    connect safe "$1" "$safe" -H "Authorization: Bearer $token"
    for _ in $(seq "$ROUNDS"); do
        without=$(cost plain "1 2 3" "$plain")
        with=$(cost safe "4 5 6" "$safe")
        echo "$without $with"
    done >"$WORK/pairs"
    end KILL plain
    end KILL safe
    report "µs of CPU for a $1"
}
handshakes() {
    python3 "$(dirname "$0")/handshakes.py" "${safe##*:}" "$token" $((ROUNDS / 8)) 4 >"$WORK/pairs"
    report "ms of the p99 of puts beside handshakes"
}

for part in $PARTS; do
    if [ "$part" = handshakes ]; then handshakes; else requests "$part"; fi
done
