#!/usr/bin/env bash
# The leader's disk is full and the other two have space. Writes must resume, as after any other failure of one node
# (etcd-io/etcd#3068).
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
mkdir "$WORK/n1"
if ! mount -t tmpfs -o size=220m parley "$WORK/n1" 2>/dev/null; then
    skip "needs root and a tmpfs"
    exit 0
fi
unmount() { local code=$?; end_all; umount -l "$WORK/n1"; finish "$code"; }
trap unmount EXIT
start_all
wait_ready
n1_leads() { status -X POST "$(url 2)/leader/transfer?to=n1" >/dev/null && [ "$(leader)" = 1 ]; }
within 20 n1_leads
dd if=/dev/zero of="$WORK/n1/filler" bs=64k 2>/dev/null || true # fails when the disk is full

# The WAL is preallocated, so it takes many writes to reach the end of the disk.
head -c 1000000 /dev/zero | tr '\0' q >"$WORK/value"
for n in $(seq 150); do
    code=$(status -T "$WORK/value" "$(url 2)/kv/f$((n % 20))")
    [[ $code == 20[01] ]] || break
done
check "large writes succeed or are refused with 503 ($code)" test "$code" = 200 -o "$code" = 503
check "writes succeed within 10 s" within 10 get -o /dev/null -X PUT "$(url 2)/kv/small" -d 1
