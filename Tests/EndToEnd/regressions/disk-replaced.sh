#!/usr/bin/env bash
# One of three disks is replaced by an empty one while another node is behind. The empty node must not vote, or an
# acknowledged write is lost (etcd-io/etcd#12227).
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
start_all
wait_ready
status -X POST "$(url 1)/leader/transfer?to=n1" >/dev/null
get -o /dev/null -X PUT "$(url 1)/kv/before" -d 1
end KILL 2
same "a write is acknowledged while n2 is down" 201 "$(status -X PUT "$(url 1)/kv/order" -d paid)"
end KILL 3
rm -rf "$WORK/n3"
end KILL 1

start 2
start 3
within 20 get -o /dev/null "$(url 2)/livez" 2>/dev/null
sleep 4 # long enough for an election
code=$(status "$(url 2)/kv/order")
check "n2 and the empty n3 do not report the key as missing ($code)" test "$code" != 404 -a "$code" != 000
start 1
wait_ready
same "the write is there once n1 is back" paid "$(get "$(url 1)/kv/order")"
