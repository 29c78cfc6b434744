#!/usr/bin/env bash
# One node loses its volume during a rolling host update, while another node is down. No acknowledged write may be
# lost.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
start_all
wait_ready
end KILL 3
same "a write is acknowledged while n3 is down" 201 "$(status -X PUT "$(url 1)/kv/order" -d paid)"
end KILL 1
end KILL 2
rm -rf "$WORK/n2"

start 2
start 3
within 20 get -o /dev/null "$(url 3)/livez" 2>/dev/null
sleep 4 # long enough for an election
code=$(status "$(url 3)/kv/order?timeout=3s")
check "n3 and the empty n2 do not report the key as missing ($code)" test "$code" != 404 -a "$code" != 000
# If these two had elected a leader, this write would make it overwrite the log of n1.
status -X PUT "$(url 3)/kv/other?timeout=3s" -d 1 >/dev/null
start 1
wait_ready
for i in $NODES; do same "n$i has the write" paid "$(get "$(url "$i")/kv/order")"; done
