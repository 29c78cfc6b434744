#!/usr/bin/env bash
# 200 idle namespaces may cost each of three nodes 2 % of a core, 100 MiB of memory and 1 GiB of disk. A quiescent group
# replaces a frozen leader within 2 s of the first write.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
sum() { local i total=0; for i in $NODES; do total=$((total + $("$1" "$i"))); done; echo $((total / 3)); }
cpu_ticks() { awk '{print $14 + $15}' "/proc/${PID[$1]}/stat"; }
resident() { awk '/^VmRSS/ {print int($2 / 1024)}' "/proc/${PID[$1]}/status"; }
disk() { du -sm "$WORK/n$1" | cut -f1; }
cpu() { local before; before=$(sum cpu_ticks); sleep 20; echo $((($(sum cpu_ticks) - before) / 2)); } # in 0.1 % of a core
is_quiescent() { get "$(url "$1")/metrics" | grep -x 'parley_namespace_replicas_quiescent 200' >/dev/null; }

start_all
wait_ready
base_cpu=$(cpu) base_memory=$(sum resident) base_disk=$(sum disk)
for i in $(seq 200); do
    get -X PUT "$(url 1)/ns/g$i" --json '{}' >/dev/null
    get -X PUT "$(url 1)/ns/g$i/kv/k" -d v >/dev/null
done
frozen=$(get "$(url 1)/ns/g7/leader" | jq -r '.name[1:]')
for i in $NODES; do check "all replicas on n$i become quiescent" within 60 is_quiescent "$i"; done
more_cpu=$(($(cpu) - base_cpu)) more_memory=$(($(sum resident) - base_memory)) more_disk=$(($(sum disk) - base_disk))
say "each node uses $((more_cpu / 10)).$((more_cpu % 10)) % of a core, $more_memory MiB of memory and $more_disk MiB of disk more"
check "CPU" test "$more_cpu" -le 20
check "memory" test "$more_memory" -le 100
check "disk" test "$more_disk" -le 1024
for i in $NODES; do
    threads=$(awk '/^Threads/ {print $2}' "/proc/${PID[$i]}/status")
    check "n$i has at most 40 threads ($threads)" test "$threads" -le 40
done

signal STOP "$frozen"
seconds=$(get -o /dev/null -w '%{time_total}' -X PUT "$(url $((frozen % 3 + 1)))/ns/g7/kv/k" -d w)
say "the first write after the leader froze took $seconds s"
check "which is within 2 s" jq -en "$seconds < 2"
