#!/usr/bin/env bash
# Large uploads, lists, exports and slow readers on every API get no node killed in a cgroup of 256 MiB, directly or through a
# relay. Arguments select mixes by name. Needs root for the cgroups.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
export PARLEY_BIN PORT NODE_LOG=$WORK/nodes.log
group=/sys/fs/cgroup/memory/parley-mixes-$$ limit=memory.limit_in_bytes
[ -d /sys/fs/cgroup/memory ] || { group=/sys/fs/cgroup/parley-mixes-$$; limit=memory.max; }
mkdir "$group" 2>/dev/null && [ -e "$group/$limit" ] && has_cgroups=true || has_cgroups=false
rmdir "$group" 2>/dev/null || true
$has_cgroups || { skip "the limit of a container needs root and control groups"; exit 0; }
ulimit -n "$(ulimit -Hn)"

measure() { python3 -B "$(dirname "$0")/overload/memory_mixes.py" "$@" >"$WORK/results" && [ -s "$WORK/results" ]; }
mixes() { # mixes THREADS plain|tls [MIX...]
    check "the run with $1 threads, $2" measure "$@"
    while read -r result; do
        # Version 1 of cgroups kills no process for its sockets, but version 2 does. The peak is checked only for clients that
        # send little, because the kernel enlarges the receive buffers of large uploads before the node can reject them.
        same "$result" true "$(jq '.killed == [] and (.median_with_sockets_mib | max) <= 256 and .failure_afterwards == null and
            ((.peak_with_sockets_mib | max) <= 256 or (.mix | test("stalled|sessions") | not)) and
            (.small | length > 0 and all(keys[]; . == "200" or . == "201"))' <<<"$result")"
    done <"$WORK/results"
}
if [ $# -gt 0 ]; then
    mixes "${PARLEY_THREADS:-4}" plain "$@"
    exit
fi
mixes 4 plain
mixes 1 plain default/ relayed-shards/ etcd/ consul/ everything/
mixes 4 tls default/values default/uploads shards/exports relayed/values etcd/reads idle/ everything/
mixes 1 tls everything/
