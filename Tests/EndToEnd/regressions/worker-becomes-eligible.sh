#!/usr/bin/env bash
# A waiting claim gets a ready task as soon as its worker has the labels and the capacity for it.
# shellcheck source=../lib.sh
. "$(dirname "$0")/../lib.sh"
register() { get -o /dev/null -X PUT "$(url 1)/workers/w?ttl=5m&$1"; }
claim() { # claim KIND: adds a task that the worker can't take yet, and waits for it at another node
    get -o /dev/null "$(url 1)/tasks" --json "{\"kind\":\"$1\",\"labels\":[\"gpu\"]}"
    curl -s -m 40 -X POST "$(url 2)/tasks/claim?worker=w&kinds=$1&wait=30s" >"$WORK/$1" &
    sleep 0.5
    check "the claim for $1 waits" kill -0 $!
}
has_ended() { [ ! -d "/proc/$1" ]; }
gets() { within 10 grep -q token "$WORK/$1"; }

for i in $NODES; do start "$i"; done
wait_ready
register labels=cpu
claim a
register 'labels=gpu&capacity=1'
check "a new label ends the wait" gets a

claim b
get -o /dev/null -X POST "$(url 1)/tasks/$(jq -r '"\(.id)/complete?token=\(.token)"' "$WORK/a")"
check "so does completing a task of another kind" gets b

claim c
claim d
register 'labels=gpu&capacity=3'
check "and a higher capacity" gets c
check "for every waiting claim" gets d

claim e
get -o /dev/null "$(url 1)/tasks" --json '{"kind":"e"}'
get -o /dev/null -X DELETE "$(url 1)/workers/w"
check "removing the worker ends its waiting claim" within 10 has_ended $!
no_output "without a task" cat "$WORK/e"
