#!/usr/bin/env bash
# Twelve nodes with four namespaces must serve and hold three times as much as three nodes with one. Each node is
# limited to a tenth of a core by a cgroup, so that all fit on two cores. Needs root.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
controller=/sys/fs/cgroup/cpu
[ -e "$controller/cpu.cfs_quota_us" ] || controller=/sys/fs/cgroup
cgroup=$controller/parley-scale-$$
mkdir "$cgroup-1" 2>/dev/null || { skip "can't create a cgroup"; exit 0; }
trap 'code=$?; end_all; rmdir "$cgroup"-*; finish $code' EXIT

limit() { # limit NODE MICROSECONDS: its CPU time per 100 ms
    mkdir -p "$cgroup-$1"
    if [ -e "$cgroup-$1/cpu.max" ]; then echo "$2 100000" >"$cgroup-$1/cpu.max"; else echo "$2" >"$cgroup-$1/cpu.cfs_quota_us"; fi
    echo "${PID[$1]}" >"$cgroup-$1/cgroup.procs"
}
limit_all() { local i; for i in "${!PID[@]}"; do limit "$i" "$1"; done; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
leader_url() { curl -fsL -m 10 "$(url 1)/ns/$1/leader" | jq -r .url; }
puts() { # puts NAMESPACE...: the puts per second of all together, with 192 connections to each leader
    local name pids=()
    for name; do
        "$PARLEY_BIN" bench put --json --connections 192 --duration 10s --endpoints "$(leader_url "$name")" >"$WORK/bench-$name" &
        pids+=($!)
    done
    wait "${pids[@]}"
    for name; do cat "$WORK/bench-$name"; done | jq -s 'map(.requests_per_second) | add | floor'
}
fill() { # fill NAMESPACE: imports keys of 1 KiB until a node stays full, and prints their number
    local batch=0 failures=0 value
    value=$(head -c 1024 /dev/zero | tr '\0' x)
    while [ "$failures" -lt 3 ]; do
        seq $((batch * 1000)) $((batch * 1000 + 999)) | sed "s/.*/{\"key\":\"fill\/&\",\"value\":\"$value\"}/" >"$WORK/batch"
        if [ "$(status -L "$(url 1)/ns/$1/kv" -H 'Content-Type: application/x-ndjson' --data-binary "@$WORK/batch")" = 200 ]; then
            batch=$((batch + 1)) failures=0
        else
            failures=$((failures + 1))
            sleep 1
        fi
    done
    echo $((batch * 1000))
}
create() { "$PARLEY_BIN" ns create "$1" --endpoints "$(url 1)" >/dev/null; leader_url "$1" >/dev/null; }
delete() { "$PARLEY_BIN" ns delete "$1" --confirm "$1" --endpoints "$(url 1)" >/dev/null; }

start_all --memory-limit 256MiB
wait_ready
create a
limit_all 10000
three=$(puts a)
limit_all 100000
delete a
create small
small=$(fill small)
delete small

for i in $(seq 4 12); do
    start "$i" --memory-limit 256MiB --join "$(url 1)" --as learner
    within 30 is_ready "$i"
done
for name in a b c d; do create "$name"; done
limit_all 10000
twelve=$(puts a b c d)
limit_all 100000
for name in a b c d; do delete "$name"; done
for name in e f g h; do create "$name"; done
large=0
for name in e f g h; do large=$((large + $(fill "$name"))); done

say "puts per second: $three with 3 nodes, $twelve with 12; keys: $small with 3 nodes, $large with 12"
check "twelve nodes serve three times the puts" test "$twelve" -ge $((3 * three))
check "and hold three times the keys" test "$large" -ge $((3 * small))
check "no node was killed" kill -0 "${PID[@]}"
