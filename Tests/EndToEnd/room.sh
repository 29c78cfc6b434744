#!/usr/bin/env bash
# Memory and disks have a budget: what needs room is refused by name while the rest goes on, what was deleted and
# compacted comes back within seconds, and nodes start again with what they hold. Full disks need root for small file
# systems, and the limit of a container needs control groups; each is passed over otherwise.
. "$(dirname "$0")/lib.sh"
resident() { awk '/VmRSS/{print int($2/1024)}' "/proc/${PID[$1]}/status"; }
fill() { # fill COUNT [STEP]: so many values of 1 MB, until one is refused; prints its answer
    local n prefix
    for ((n = 0; n < $1; n++)); do
        # One value in STEP outlasts the deletion, because the allocator returns the end of its heap by itself.
        prefix=fill
        [ -z "${2:-}" ] || [ $(((n + 1) % $2)) != 0 ] || prefix=kept
        curl -s -m 10 -X PUT "$(url 1)/kv/$prefix/$n" --data-binary "@$WORK/value" >"$WORK/answer"
        jq -e .code "$WORK/answer" >/dev/null && break
    done
    jq -r '.code // "taken"' "$WORK/answer"
}
empty() { get -X DELETE "$(url 1)/kv?prefix=fill/" >/dev/null && get -X POST "$(url 1)/compact?keep=1" >/dev/null; }
writes() { [[ $(status -X PUT "$(url 1)/kv/after" -d 1) == 20? ]]; }
head -c 1000000 /dev/zero | tr '\0' x >"$WORK/value"

# One follower has less memory than the others.
start 1; start 2; start 3 --memory-limit 160MiB
wait_ready
get -X POST "$(url 1)/leader/transfer?to=n1" >/dev/null
lease=$(get -X POST "$(url 1)/leases?ttl=10m" | jq -r .id)
before=$(resident 3)
same "writes are refused when a follower runs out of memory" memory_full "$(fill 300 10)"
check "the answer names the node" grep -q 'n3 uses' "$WORK/answer"
same "and it says that nothing was written" no "$(jq -r .applied "$WORK/answer")"
same "reads go on" 200 "$(status "$(url 2)/kv/fill/0")"
same "renewals go on" 200 "$(status -X POST "$(url 2)/leases/$lease/renew")"
apart() {
    grep -l '^long reads' "/proc/${PID[2]}"/task/*/comm | sed 's/comm$/schedstat/' | xargs cat | awk '{sum += $1} END {print int(sum / 1000000)}'
}
same "so does a list of 30 MB" 30 "$(get "$(url 2)/kv?prefix=fill/&limit=30" | jq '.items | length')"
check "which is not made on the node's thread ($(apart) ms on another one)" [ "$(apart)" -ge 3 ]
full=$(resident 3)
check "deletions go on" empty
check "writes are taken again within seconds" within 15 writes
freed() { [ "$(resident 3)" -lt $(((before + full) / 2)) ]; }
check "and the memory is given back (from $full MiB; $before before)" within 15 freed
end KILL 3; start 3; wait_ready
check "nor does it come back with a restart" freed
end_all; rm -rf "$WORK"/n?

# The limit is that of the container.
group=/sys/fs/cgroup/memory/parley-e2e-$$ limit=memory.limit_in_bytes
[ -d /sys/fs/cgroup/memory ] || { group=/sys/fs/cgroup/parley-e2e-$$; limit=memory.max; }
if [ "$(id -u)" = 0 ] && mkdir "$group" 2>/dev/null && echo 268435456 2>/dev/null >"$group/$limit"; then
    NODES=1
    (echo $BASHPID >"$group/cgroup.procs"; exec "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" \
        --data-dir "$WORK/n1" </dev/null >>"$WORK/n1.log" 2>&1) &
    PID[1]=$!
    wait_ready
    same "the limit of the container is found" 268435456 \
        "$(get "$(url 1)/metrics" | awk '$1 == "parley_memory_limit_bytes" {printf "%d", $2}')"
    same "what outgrows it is refused, not killed" memory_full "$(fill 400)"
    end_all; rm -rf "$WORK/n1"; within 5 rmdir "$group"; NODES="1 2 3"
else
    rmdir "$group" 2>/dev/null || true
    skip "the limit of a container needs root and control groups"
fi

# The disks of all nodes are full.
mounted=
unmount() { end_all; for i in $mounted; do umount "$WORK/n$i" 2>/dev/null || umount -l "$WORK/n$i"; done; }
trap 'code=$?; unmount; finish "$code"' EXIT
for i in $NODES; do
    [ "$(id -u)" = 0 ] && mkdir -p "$WORK/n$i" && mount -t tmpfs -o size=400m parley "$WORK/n$i" 2>/dev/null || break
    mounted="$mounted $i"
done
if [ "$mounted" != " 1 2 3" ]; then skip "full disks need root and tmpfs"; exit 0; fi
start_all; wait_ready
get -X PUT "$(url 1)/kv/kept" -d kept >/dev/null
same "writes are refused when all disks are full" storage_full "$(fill 400)"
for i in $NODES; do dd if=/dev/zero of="$WORK/n$i/filler" bs=1M 2>/dev/null || true; done
for i in $NODES; do end KILL "$i"; done
start_all; wait_up() { [ "$(get "$(url 1)/kv/kept" 2>/dev/null)" = kept ]; }
check "nodes start with full disks, and read" within 30 wait_up
check "deletions go on" within 20 empty
check "which makes room for writes, though others keep the disks full" within 20 writes
