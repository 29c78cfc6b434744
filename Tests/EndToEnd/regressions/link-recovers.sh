#!/usr/bin/env bash
# Two followers send each other no Raft messages, but must notice that the link between them has recovered.
# shellcheck source=../lib.sh
. "$(dirname "$0")/../lib.sh"
health() { get "$(url "$1")/cluster" | jq -r .health; }
all_are_healthy() { [ "$(health 1) $(health 2) $(health 3)" = "ok ok ok" ]; }
has_other_leader() { get "$(url "$1")/leader" 2>/dev/null | jq -e --arg old "n$old" '.name != $old' >/dev/null; }

start_all --enable-faults
wait_ready
for round in 1 2 3; do
    old=$(leader)
    a=$((old % 3 + 1)) b=$((a % 3 + 1))
    get -o /dev/null "$(url "$old")/faults/partition?ttl=60s" --json "{\"groups\":[[\"n$old\"],[\"n$a\",\"n$b\"]]}"
    check "round $round: the majority elects another leader" within 15 has_other_leader "$a"
    for node in 1 2 3; do get -o /dev/null -X DELETE "$(url "$node")/faults"; done
    check "round $round: all nodes report a healthy cluster after the partition" within 10 all_are_healthy
done
