#!/usr/bin/env bash
# Extends the seed ranges of simulate.sh, and runs new seeds. Those are derived from the sources, so a
# failure is reproducible. PARLEY_SIMULATE_SEEDS sets their number.
set -euo pipefail
# shellcheck source=Tests/EndToEnd/checks.sh
. "$(dirname "$0")/checks.sh"
cd "$(dirname "$0")/../.."
parley=${PARLEY_BIN:-.build/release/parley}
check "all faults, all rare states, and 1 % of the seeds twice" \
    "$parley" simulate --profile std --from 1 --seeds 2000 --twice --marks
check "membership changes" "$parley" simulate --profile members --from 76 --seeds 325
check "scarce bandwidth and memory" "$parley" simulate --profile scarce --from 51 --seeds 250
check "bootstraps, joins, replacements, lost disks and restores" \
    "$parley" simulate --profile lifecycle --from 201 --seeds 2800 --twice
check "namespaces that move" "$parley" simulate --profile placement --from 101 --seeds 1900 --twice
check "500 machines" "$parley" simulate --profile planner --from 3 --seeds 98
check "crashes" "$parley" simulate --profile lite --from 201 --seeds 800
first=0x$(find Sources -name "*.swift" -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum | cut -c1-11)0
check "new seeds" "$parley" simulate --profile std --from "$first" --seeds "${PARLEY_SIMULATE_SEEDS:-1600}"
summary
