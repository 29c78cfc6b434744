#!/usr/bin/env bash
# A TLS cluster that loses its connections regains its quorum even if every handshake takes seconds, as on overloaded machines.
# shellcheck source=../lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=../secured.sh
. "$(dirname "$0")/../secured.sh"
cluster() { echo "n1=$(url 11),n2=$(url 12),n3=$(url 13)"; }
start_relays() { # start_relays DELAY
    local i
    for i in $NODES; do
        [ -z "${PID[1$i]:-}" ] || end KILL "1$i"
    done
    for i in $NODES; do
        python3 "$(dirname "$0")/../relay.py" $((PORT + 9 + i)) $((PORT + i - 1)) /dev/null "$1" &
        PID[1$i]=$!
    done
}
writes() { [ "$(status -X PUT "$(url "$1")/kv/k" -d v)" = 200 ]; }

start_relays 0
# shellcheck disable=SC2119 # no further flags
start_secured
get -o /dev/null -X PUT "$(url 1)/kv/k" -d v
start_relays 3
for i in $NODES; do check "n$i accepts a write" within 30 writes "$i"; done
