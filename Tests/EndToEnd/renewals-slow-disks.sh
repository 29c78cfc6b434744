#!/usr/bin/env bash
# Locks and claims survive slow disks, and another client's uploads that fill the log's queues.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
parley() { PARLEY_ENDPOINTS=$(endpoints) "$PARLEY_BIN" "$@"; }
slow_down() { local i; for i in $NODES; do parley fault disk "n$i" --delay "$1" --ttl 2m >/dev/null; done; }
is_held() { grep -q renewed_at "$WORK/hold$1" && ! grep -q error "$WORK/hold$1"; }

start_all --enable-faults --memory-limit 384MiB
wait_ready
get -X PATCH "$(url 1)/compaction?max_bytes=8000000" >/dev/null
parley task add k 1 --claim-time 9s >/dev/null
slow_down 1100ms
check "parley lock keeps its lock on slow disks" parley lock job --ttl 9s -- sleep 12
check "and parley worker its claim" parley worker --kinds k --once --ttl 9s -- sleep 12
parley lock failover --ttl 30s -- sh -c "touch '$WORK/running'; sleep 35" &
holder=$!
within 30 test -e "$WORK/running"
old=$(leader)
end KILL "$old"
check "a lock survives an election on slow disks" wait "$holder"
start "$old" --enable-faults --memory-limit 384MiB
wait_ready

get -X DELETE "$(url 1)/faults" >/dev/null
for i in $NODES; do
    curl -sN -X POST "$(url "$i")/locks/l$i/acquire?ttl=8s&hold" >"$WORK/hold$i" &
    PID[9$i]=$!
    within 10 is_held "$i"
done
slow_down 500ms
many 3 "$(url 1)/kv/slow" -X PUT -d 1
head -c 500000 /dev/zero >"$WORK/blob"
upload() { # upload NODE
    local until=$((SECONDS + 16))
    while [ "$SECONDS" -lt "$until" ]; do
        curl -s -m 10 -Z --parallel-immediate --parallel-max 60 -X PUT --data-binary "@$WORK/blob" \
            "$(url "$1")/kv/blob?timeout=[5001-5120]ms" 2>/dev/null || true
    done >"$WORK/uploads$1"
}
uploaders=()
for i in $NODES; do
    upload "$i" &
    uploaders+=($!)
done
# The pause leaves a follower beyond the leader's entry cache.
sleep 5
follower=$(($(leader) % 3 + 1))
signal STOP "$follower"
sleep 2
signal CONT "$follower"
wait "${uploaders[@]}"
check "the uploads filled the queues" grep -q overloaded "$WORK"/uploads*
for i in $NODES; do check "the hold through n$i has survived them" is_held "$i"; done
