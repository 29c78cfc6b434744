#!/usr/bin/env bash
# A follower takes the leader's snapshot within its budget, though it has no memory for that beside what it holds, and though
# its disk is slower than its line.
. "$(dirname "$0")/lib.sh"
command -v cc >/dev/null || { skip "needs a C compiler"; exit 0; }
cc -shared -fPIC -o "$WORK/slow.so" -x c - <<'C'
#include <unistd.h>
int sync_file_range(int file, off_t offset, off_t count, unsigned flags) { return usleep(100000); }
C
head -c 1000000 /dev/zero | tr '\0' x >"$WORK/value"
# NAMESPACE selects a namespace instead of `default`.
base() { echo "$(url "$1")${NAMESPACE:+/ns/$NAMESPACE}"; }
write() { get -m 60 -X PUT "$(base 1)/kv/fill/[1-$1]?timeout=50s" --data-binary "@$WORK/value" >/dev/null; }
raft() { get "$(base "$1")/raft" | jq ".$2"; }
is_cut_beyond() { # is_cut_beyond INDEX: whether the logs are; else more is written, which leaves the store as large as it is
    [ "$(raft 1 first_index)" -gt "$1" ] && [ "$(raft 2 first_index)" -gt "$1" ] && return
    compgen -G "$WORK/n[12]/${NAMESPACE:+groups/*/}checkpoints/own.tmp" >/dev/null || { write 10; get -o /dev/null -X POST "$(base 1)/compact?keep=1"; }
    return 1
}
holds_all() { [ "$(get "$(base 3)/kv?prefix=fill/&count" 2>/dev/null | jq .count)" = 140 ]; }

start_all
wait_ready
[ -z "${NAMESPACE:-}" ] || "$PARLEY_BIN" ns create "$NAMESPACE" --endpoints "$(url 1)" >/dev/null
write 140
within 60 holds_all
end KILL 3
within 600 is_cut_beyond $(($(raft 1 last_index) + 1))

LD_PRELOAD=$WORK/slow.so start 3 --memory-limit 256MiB
check "the follower has caught up" within 300 holds_all
most=$(awk '/VmHWM/ { most = $2 } /RssFile/ { print int((most - $2) / 1024) }' "/proc/${PID[3]}/status")
check "by loading the snapshot outside its event loop" within 5 grep -q "free its state" "$WORK/n3.log"
check "within its 256 MiB ($most)" [ "$most" -le 256 ]
