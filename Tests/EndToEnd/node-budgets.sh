#!/usr/bin/env bash
# Replicas share their node's memory and descriptors, and one that fills or fails does not stop the others.
. "$(dirname "$0")/budgets-lib.sh"

NODES=1
start 1 --memory-limit 96MiB
wait_ready
create carts 12
create orders 1
caches_fit() {
    get "$(url 1)/metrics" "$(url 1)/ns/orders/metrics" "$(url 1)/ns/carts.[0-11]/metrics" |
        awk '/^parley_memory_budget_bytes.*idempotency_records/ {sum += $2; count++} END {exit count != 14 || sum > 12 * 2^20}'
}
check "all idempotency records together may use an eighth of the limit" within 20 caches_fit
same "a tenant fills the memory" memory_full "$(fill /ns/carts)"
check "default still accepts writes" writes
check "and so does another tenant" writes /ns/orders
# The end of a checkpoint can free enough memory for a few more writes.
is_reported_full() { load "/ns/carts/kv/more/$SECONDS" 30 >/dev/null && reports memory_full "n1 uses.*largest namespaces are carts"; }
check "the doctor names the node and the tenant" within 10 is_reported_full
check "the tenant can delete keys" succeeds -X DELETE "$(url 1)/ns/carts/kv?all"
check "which gives it its writes back" within 30 writes /ns/carts
same "default fills the memory" memory_full "$(fill "")"
check "an administrator can still be created" succeeds "$(url 1)/auth/bootstrap" --json '{"user":"root","password":"correct-horse"}'
check "and log in" succeeds "$(url 1)/auth/login" --json '{"user":"root","password":"correct-horse"}'
end_all
rm -rf "$WORK/n1"

start 1
wait_ready
create orders 1
for n in $(seq 16); do create "tenant$n" 1; done
end TERM 1
(ulimit -n 400 && exec "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/n1" \
    --cluster "$(cluster)" </dev/null >>"$WORK/n1.log" 2>&1) &
PID[1]=$!
check "with too few descriptors, the replicas that fit are served" within 20 writes /ns/orders
check "and the others are reported" within 10 reports namespace_unavailable "too many open files"
for _ in $(seq 40); do exec {client}<>"/dev/tcp/127.0.0.1/$PORT"; done
same "beside idle clients (up to descriptor $client), the log can grow" 0 "$(load /ns/orders/kv/k 100)"
end_all
rm -rf "$WORK/n1"

NODES="1 2 3"
start_all
wait_ready
create orders 1
within 20 writes /ns/orders
rm -r "$WORK"/n3/groups/*/log
load /ns/orders/kv/k 60 >/dev/null
check "a replica whose log has vanished is rebuilt" within 60 grep -q "replica has been rebuilt" "$WORK/n3.log"
check "without a restart of its node" signal 0 3
end KILL 2
check "and it votes again" within 30 writes /ns/orders
check "with the data" succeeds "$(url 3)/ns/orders/kv/k-1"
