#!/usr/bin/env bash
# Whole clusters in virtual time, on ranges of seeds that never change; simulate-long.sh has more.
# Last, every order of a few events. A failing seed prints the line that runs it again.
set -euo pipefail
. "$(dirname "$0")/checks.sh"
cd "$(dirname "$0")/../.."
parley=${PARLEY_BIN:-.build-release/bin/parley}
check "all faults, and 1 % of the seeds twice" "$parley" simulate --profile std --from 1 --seeds 150 --twice
check "members that change" "$parley" simulate --profile members --from 1 --seeds 75
check "thin lines, little memory, one machine in trouble" "$parley" simulate --profile scarce --from 1 --seeds 50
check "bootstraps, joins, replacements, lost disks and restores" \
    "$parley" simulate --profile lifecycle --from 1 --seeds 200 --twice
check "namespaces that move" "$parley" simulate --profile placement --from 1 --seeds 100 --twice
check "500 machines" "$parley" simulate --profile planner --from 1 --seeds 2
check "crashes" "$parley" simulate --profile lite --from 1 --seeds 200
check "every order" "$parley" explore --states 300000
summary
