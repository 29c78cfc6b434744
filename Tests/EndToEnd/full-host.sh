#!/usr/bin/env bash
# A full host does not stop the rest of the cluster.
. "$(dirname "$0")/budgets-lib.sh"
start_host() { # start_host MEMORY
    "$PARLEY_BIN" serve --name n2 --listen "127.0.0.1:$((PORT + 1))" --data-dir "$WORK/n2" --join "$(url 1)" \
        --as host --memory-limit "$1" </dev/null >>"$WORK/n2.log" 2>&1 &
    PID[2]=$!
    within 60 succeeds "$(url 2)/readyz"
}
place() { within 30 succeeds -X PUT "$(url 1)/ns/$1" --json '{"nodes":["n2"]}' && within 60 is_settled "$1"; }
NODES=1
start 1
wait_ready
start_host 128MiB
place carts
place orders
same "a tenant fills the host" memory_full "$(fill /ns/carts)"
check "default still accepts writes" writes
end TERM 2
start_host 64MiB
check "the doctor names a host that is far beyond its limit" within 20 reports memory_full "n2 uses.*are carts"
check "default accepts writes even then" writes
check "and so does a small tenant on that host" within 10 writes /ns/orders
check "the tenant can delete its keys" within 10 succeeds -X DELETE "$(url 1)/ns/carts/kv?all"
check "which gives it its writes back" within 30 writes /ns/carts
