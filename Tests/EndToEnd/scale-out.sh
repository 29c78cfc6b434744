#!/usr/bin/env bash
# scale-out.sh [--nodes 3 12 24] [--rounds N] [--no-separate] [--secure] [--threads N]
# A namespace with 48 shards must serve more requests as its cluster grows, against three nodes with one shard. A cgroup
# limits each node to a tenth of a core, or a twentieth of 24, so that all fit on two cores. Needs root and 6 GiB of disk.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
controller=/sys/fs/cgroup/cpu
[ -e "$controller/cpu.cfs_quota_us" ] || controller=/sys/fs/cgroup
mkdir "$controller/parley-scale-$$" 2>/dev/null || { skip "can't create a cgroup"; exit 0; }
rmdir "$controller/parley-scale-$$"

python3 -B "$(dirname "$0")/production/scale_out.py" "$WORK" "$PORT" "$PARLEY_BIN" "$@" >"$WORK/ratios.json"
cat "$WORK/ratios.json"
mapfile -t ratios <"$WORK/ratios.json"
for ratio in "${ratios[@]}"; do
    check "$ratio" json_holds '.ratio > 0 and .ratio >= (.target // 0)' <<<"$ratio"
done
