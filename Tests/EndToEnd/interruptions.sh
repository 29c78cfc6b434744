#!/usr/bin/env bash
# Watches and links after a node was paused, restarted or lost its disk, with TLS and users.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
start_secured_etcd
export CURL_HOME=$WORK/admin

paused=$(leader)
other=$((paused % 3 + 1))
etcdctl --endpoints "$(etcd_url "$paused")" watch k >"$WORK/etcd-watch" 2>&1 &
PID[etcd_watch]=$!
curl -sN "$(url "$paused")/watch?prefix=k" >"$WORK/watch" &
PID[watch]=$!
have_seen() { grep -q "$1" "$WORK/etcd-watch" && grep -q "$1" "$WORK/watch"; }
are_watching() { get -X PUT "$(url "$other")/kv/k" -d before >/dev/null && have_seen before; }
check "both watches have started" within 20 are_watching
signal STOP "$paused"
sleep 7
get --retry 3 -X PUT "$(url "$other")/kv/k" -d during >/dev/null
signal CONT "$paused"
check "the watches of a paused leader continue" within 10 have_seen during

receive() { get "$(url "$1")/inbox/n$1?wait=5s&ack=auto" | jq -r '[.items[].body] | join(" ")'; }
# The node's peers learn of a few of its events.
send_from() {
    local i
    for i in $NODES; do
        [ "$i" != "$1" ] || continue
        many 20 "$(url "$1")/messages/n$i?delivery=reliable" -d old
        receive "$i" >/dev/null
    done
    # An earlier crash would leave gaps for these messages.
    sleep 1
}
is_connected() { get "$(url "$1")/state" | json_holds 'all(.links[]; .datagrams.rungs.perfect.acknowledged > 0)'; }
restart() { # restart NODE [COMMAND...]: runs the command while the node is down
    end KILL "$1"
    "${@:2}"
    restart_secured_etcd "$1"
    wait_ready
    check "n$1 connects its links" within 10 is_connected "$1"
}

send_from 1
restart 1
get "$(url 2)/messages/n1?delivery=reliable" -d first >/dev/null
same "the first message to a restarted node arrives" first "$(receive 1)"
get "$(url 3)/broadcast?abstraction=best_effort" -d second >/dev/null
same "and so does the first broadcast" second "$(receive 1)"

send_from 3
restart 3 rm -r "$WORK/n3"
get "$(url 2)/messages/n3?delivery=reliable" -d again >/dev/null
same "also after the loss of a disk" again "$(receive 3)"

get "$(url 2)/broadcast?abstraction=atomic&channel=c" -d third >/dev/null
check "an atomic broadcast has its sender's timestamps" \
    json_holds '.items[0] | .body == "third" and .vector.n2 > 0' <<<"$(get "$(url 1)/inbox/n1?wait=5s&channel=c")"
