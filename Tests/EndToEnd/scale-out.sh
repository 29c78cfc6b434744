#!/usr/bin/env bash
# Twelve nodes with four shards must serve three times the puts of three nodes with one. Each node is limited to a
# tenth of a core by a cgroup, so that all fit on two cores. Needs root.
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
parley() { PARLEY_ENDPOINTS=$(url 1) "$PARLEY_BIN" "$@"; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
join() { local i; for i; do start "$i" --join "$(url 1)" --as host; within 30 is_ready "$i"; done; }
leader_url() { get "$1/leader" | jq -r .url; }
prefix_in() { # prefix_in URL: a key prefix that belongs to this shard
    local n=0
    until [ "$(status "$1/kv/p$n/x")" = 404 ] || [ "$n" = 200 ]; do n=$((n + 1)); done
    echo "p$n/"
}
puts() { # puts PREFIX=ENDPOINTS...: the puts per second of all together, with 192 connections for each
    local target pids=()
    limit_all 10000
    : >"$WORK/bench"
    for target; do
        "$PARLEY_BIN" bench put --json --no-load --connections 192 --warm-up 2s --duration 10s \
            --prefix "${target%%=*}" --endpoints "${target#*=}" >>"$WORK/bench" &
        pids+=($!)
    done
    wait "${pids[@]}"
    limit_all 100000
    jq -s 'map(.requests_per_second) | add | floor' "$WORK/bench"
}
measure() { # measure SHARDS: sets `direct` for clients of the shards' leaders, and `random` for clients of all nodes
    local name=s$1 shard base prefix i all='' to_leaders=() to_all=() depth=()
    [ "$1" = 1 ] || depth=(--depth 1)
    parley ns create "$name" --shards "$1" "${depth[@]}" >/dev/null
    for i in "${!PID[@]}"; do all+=",$(url "$i")/ns/$name"; done
    sleep 3
    for ((shard = 0; shard < $1; shard++)); do
        base=$(url 1)/ns/$name
        [ "$1" = 1 ] || base+=.$shard
        prefix=$(prefix_in "$base")
        to_leaders+=("$prefix=$(leader_url "$base")") to_all+=("$prefix=${all#,}")
    done
    direct=$(puts "${to_leaders[@]}") random=$(puts "${to_all[@]}")
    say "${#PID[@]} nodes, $1 shards: $direct puts per second at the leaders, $random through all nodes"
    parley ns delete "$name" --confirm "$name" >/dev/null
}

clusters=()
for first in 1 4 7 10; do
    NODES="$first $((first + 1)) $((first + 2))"
    start_all
    wait_ready
    clusters+=("p/=$(leader_url "$(url "$first")")")
done
separate=$(puts "${clusters[@]}")
say "four separate clusters: $separate puts per second"
for i in $(seq 4 12); do end KILL "$i"; rm -r "$WORK/n$i"; done

NODES="1 2 3"
measure 1
three=$direct
join 4 5 6
measure 2
join 7 8 9 10 11 12
measure 4
check "twelve nodes serve three times the puts of three" test "$direct" -ge $((3 * three))
check "and 80 % of four separate clusters" test $((10 * direct)) -ge $((8 * separate))
check "through all nodes, half of either" test $((2 * random)) -ge $((3 * three)) -a $((20 * random)) -ge $((8 * separate))
