#!/usr/bin/env bash
# A node returns at a new address, which one follower does not resolve yet. It is not ready until that follower reaches it.
# shellcheck source=Tests/EndToEnd/regressions/namespace.sh
source "$(dirname "$0")/namespace.sh"
address=(- 127.0.1.1 127.0.1.2 127.0.1.3)
url() { echo "http://${address[$1]}:$PORT"; }
update_dns() { printf '%s\n' "${address[1]} n1" "${address[2]} n2" "${address[3]} n3" >"$WORK/hosts$1"; }
start_pod() {
    update_dns "$1"
    # shellcheck disable=SC2016 # the inner shell expands them
    unshare -m sh -c 'mount --bind "$0" /etc/hosts && exec "$@"' "$WORK/hosts$1" \
        "$PARLEY_BIN" serve --name "n$1" --listen "${address[$1]}:$PORT" --data-dir "$WORK/n$1" \
        --cluster "n1=http://n1:$PORT,n2=http://n2:$PORT,n3=http://n3:$PORT" </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
}
export no_proxy='*'
for i in $NODES; do start_pod "$i"; done
wait_ready
within 20 get -o /dev/null -X POST "$(url 2)/leader/transfer?to=n2"
end TERM 3
address[3]=127.0.1.23
update_dns 2
start_pod 3
check "n3 catches up" within 30 curl -fs -m 2 -o /dev/null "$(url 3)/readyz?exclude=peers"
sleep 3
check "but waits for n1" grep -q 'peers failed: .* n1 ' <<<"$(curl -s -m 5 "$(url 3)/readyz")"
same "and the leader may not be stopped" 409 "$(status "$(url 2)/members/n2/check-stop")"
update_dns 1
check "it is ready once n1 has its address" wait_ready
