#!/usr/bin/env bash
# One node is behind a thin line. It was away and catches up over 10 Mbit/s while writes go on; over 2 Mbit/s it is not lost to
# the leader when values are written that take the line seconds, and if it leads it leaves that to another one.
. "$(dirname "$0")/machines.sh"
BEHIND=${BEHIND:-30} # MB
head -c 1000000 /dev/urandom >"$WORK/value"
head -c 300000 /dev/urandom >"$WORK/small"

start_all
wait_ready
within 30 leads 1 || bad "n1 never leads"
end KILL 3
curl -s -m 10 -X PUT --data-binary "@$WORK/value" "$(url 1)/kv/large/[1-$BEHIND]" >/dev/null
thin 10mbit
curl -sN -m 5 --rate 20/s -w '%{stderr}%{http_code}\n' -X PUT -d x "$(url 2)/kv/beside/[1-10000]" >/dev/null 2>"$WORK/beside" &
PID[client]=$!
start 3
began=$SECONDS
# What each node says of the cluster and of node 3, in turn.
told() {
    local i
    for i in $NODES; do get "$(url "$i")/cluster" | jq -r '"\(.health) \(.fault_tolerance) \(.members[2].health)"'; done | sort -u
}
is_told() { [ "$(told)" = "$1" ]; }
check "meanwhile every node says that it is behind" within 10 is_told "degraded 0 behind"
has_all() { [ "$(curl -s -m 2 -o /dev/null -w '%{http_code}' "$(url 3)/readyz")" = 200 ]; }
check "a node that is $BEHIND MB behind catches up over 10 Mbit/s" within $((BEHIND * 3)) has_all
say "it took $((SECONDS - began)) s"
end TERM client
same "writes beside it that failed, of $(wc -l <"$WORK/beside")" 0 "$(awk '!/^20/ {n++} END {if (NR) print n + 0}' "$WORK/beside")"
check "and that all is well again" within 5 is_told "ok 1 ok"

end KILL 3
rm -rf "$WORK/n3"
start 3
check "every node says so when it has lost its disk" within 10 is_told "degraded 0 behind"
widen
wait_ready
check "until it has everything again" within 15 is_told "ok 1 ok"

for role in 1 3; do
    within 30 leads "$role" || bad "n$role never leads"
    thin 2mbit
    term=$(get "$(url 1)/leader" | jq .term)
    same "values of 300 kB are written over 2 Mbit/s, n$role leads" "201 201 201 201 " \
        "$(curl -s -m 20 -w '%{stderr}%{http_code} ' -X PUT --data-binary "@$WORK/small" "$(url 2)/kv/thin$role/[1-4]?timeout=15s" 2>&1 >/dev/null)"
    now=$(get "$(url 1)/leader" | jq .term)
    if [ "$role" = 1 ]; then same "and n1 still leads" "$term" "$now"; else check "and n1 or n2 leads" differs 3 "$(leader)"; fi
    widen
done
