#!/usr/bin/env bash
# The seeds of simulate.sh and many more, in the build that has the expensive assertions.
set -euo pipefail
# shellcheck source=Tests/EndToEnd/checks.sh
. "$(dirname "$0")/checks.sh"
cd "$(dirname "$0")/../.."
parley=${PLANTED_BIN:-$(bash .ci/build planted)/parley}
check "all faults, all rare states, and 1 % of the seeds twice" \
    "$parley" simulate --profile std --from 1 --seeds 2000 --twice --marks
check "membership changes" "$parley" simulate --profile members --from 1 --seeds 400
check "scarce bandwidth and memory" "$parley" simulate --profile scarce --from 1 --seeds 300
check "recoveries, power failures and restores" \
    "$parley" simulate --profile lifecycle --from 1 --seeds 90 --twice
check "namespaces that move" "$parley" simulate --profile placement --from 1 --seeds 60 --twice
check "500 machines" "$parley" simulate --profile planner --from 1 --seeds 100
check "crashes" "$parley" simulate --profile lite --from 1 --seeds 1000
check "every order" "$parley" explore --states 300000
summary
