#!/usr/bin/env bash
# A deletion is not reported as done while a majority that is cut off can still accept writes.
# shellcheck source=../dns-lib.sh
. "$(dirname "$0")/../dns-lib.sh"
PARLEY_ENDPOINTS=$(url 1)
write() { status -X PUT "$(url 3)/ns/$1/kv/k?timeout=1s" -d v; }
delete() { status -X DELETE "$(url 1)/ns/$1?confirm=$1&timeout=${2:-10s}"; }

start_all --enable-faults
wait_ready
for name in apart gone; do within 30 quietly ns create $name --nodes n3; done
quietly ns create spread --shards 4
for name in apart gone spread; do quietly put --ns $name k v; done
PARLEY_ENDPOINTS=$(endpoints) quietly fault partition n1,n2 / n3 --ttl 5m
within 30 prints 200 status "$(url 1)/ns/spread/kv?count&timeout=1s"
within 30 prints 200 status "$(url 1)/kv?count&timeout=1s"

same "a minority that is cut off delays no deletion" 200 "$(delete spread)"
check "a majority does, and is named" says 'pending, and n3 may' parley ns delete apart --confirm apart --timeout 2s
same "it indeed still accepts writes" 200 "$(write apart)"
check "a repeated command does not report the namespace as gone" exits_with 5 parley ns delete apart --confirm apart --timeout 2s
same "nor does a repeated request" 504 "$(delete apart 1s)"
delete gone 14s >"$WORK/waited" &
waiting=$!
sleep 1
PARLEY_ENDPOINTS=$(endpoints) quietly fault heal
wait "$waiting"
same "a waiting deletion ends when the node returns" 200 "$(<"$WORK/waited")"
same "and no write succeeds after it" 404 "$(write gone)"
becomes "the pending one ends too" 404 delete apart
