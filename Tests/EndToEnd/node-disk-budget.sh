#!/usr/bin/env bash
# Replicas share their node's disk, and deleting data leads out of a full one. Needs root for a small file system.
. "$(dirname "$0")/budgets-lib.sh"
mkdir "$WORK/n1"
if ! mount -t tmpfs -o size=300m parley "$WORK/n1" 2>/dev/null; then
    skip "needs root and a tmpfs"
    exit 0
fi
unmount() { local code=$?; end_all; umount -l "$WORK/n1"; finish "$code"; }
trap unmount EXIT
NODES=1
start_empty() { end_all; rm -rf "${WORK:?}"/n1/*; start 1; wait_ready; }
take_free_space() { cat /dev/zero >>"$WORK/n1/filler" 2>/dev/null || true; }

start_empty
for i in $(seq 48); do
    create "t$i" 1
    get -X PATCH "$(url 1)/ns/t$i/compaction?max_bytes=1048576" >/dev/null
done
rejected=0
for _ in $(seq 37); do rejected=$((rejected + $(load '/ns/t[1-48]/kv/k' 2))); done
same "48 groups accept more overwrites than the volume holds" 0 "$rejected"

start_empty
create carts 48
create orders 1
get -X PATCH "$(url 1)/ns/carts/compaction?max_bytes=1048576" >/dev/null
rejected=0
for _ in $(seq 35); do rejected=$((rejected + $(load /ns/carts/kv/k 100))); done
same "so do 48 shards in one group" 0 "$rejected"
same "a tenant fills the disk" storage_full "$(fill /ns/carts)"
check "default still accepts writes" writes
check "and so does another tenant" writes /ns/orders
check "the doctor names the node and the tenant" within 10 reports disk_full "disk of n1.*largest namespaces are carts"
take_free_space
check "the tenant can be deleted when no byte is free" succeeds -X DELETE "$(url 1)/ns/carts?confirm=carts"
has_space() { [ "$(load /ns/orders/kv/k 100)" = 0 ]; }
check "which frees its space" within 30 has_space

for prefix in "" /ns/orders; do
    start_empty
    create orders 1
    load "$prefix/kv/k" 400 >/dev/null
    take_free_space
    same "${prefix:-default}: another program fills the disk" storage_full "$(fill "$prefix")"
    end KILL 1
    take_free_space
    start 1
    check "after a restart, keys can be deleted" within 30 succeeds -X DELETE "$(url 1)$prefix/kv?all"
    check "which gives the writes back" within 30 writes "$prefix"
    end KILL 1
    start 1
    check "and they are durable" within 30 succeeds "$(url 1)$prefix/kv/probe"
done
