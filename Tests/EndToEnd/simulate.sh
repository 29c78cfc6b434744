#!/usr/bin/env bash
# Whole clusters in virtual time. Ranges of seeds that never change; then seeds that nobody has tried on these
# sources: they begin at a number made of the sources themselves, so that whoever has the same sources can run them again.
# Last, every order of a few events. A failing seed prints the line that runs it again.
# PARLEY_SIMULATE_SEEDS=N sets how many of the new seeds; 0 leaves them out.
set -euo pipefail
. "$(dirname "$0")/checks.sh"
cd "$(dirname "$0")/../.."
parley=${PARLEY_BIN:-.build/release/parley}
new=${PARLEY_SIMULATE_SEEDS:-1600}
check "all faults, all rare states, and 1 % of the seeds twice" \
    "$parley" simulate --profile std --from 1 --seeds 2000 --twice --marks
check "members that change" "$parley" simulate --profile members --from 1 --seeds 400
check "thin lines, little memory, one machine in trouble" "$parley" simulate --profile scarce --from 1 --seeds 300
check "bootstraps, joins, replacements, lost disks and restores" \
    "$parley" simulate --profile lifecycle --from 1 --seeds 1000 --twice
check "crashes" "$parley" simulate --profile lite --from 1 --seeds 1000
if [ "$new" != 0 ]; then
    first=0x$(find Sources -name "*.swift" -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum | cut -c1-11)0
    check "new seeds" "$parley" simulate --profile std --from "$first" --seeds "$new"
else
    skip "new seeds: PARLEY_SIMULATE_SEEDS is 0"
fi
check "every order" "$parley" explore --states 300000
summary
