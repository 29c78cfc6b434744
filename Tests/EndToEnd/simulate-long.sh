#!/usr/bin/env bash
# Long simulations, in the build that has the expensive assertions: seeds that no earlier run has tried, and then fixed
# ones that must reach every rare state. SEED repeats a run, and SCALE multiplies the number of new seeds.
set -euo pipefail
# shellcheck source=Tests/EndToEnd/checks.sh
. "$(dirname "$0")/checks.sh"
cd "$(dirname "$0")/../.."
# The profiles of whole nodes run PARLEY_BIN, too.
PARLEY_BIN=${PLANTED_BIN:-$(bash .ci/build planted)/parley}
export PARLEY_BIN
: "${SEED:=$(date +%s)}" "${SCALE:=1}"
# More than one run uses, so that the ranges of two runs do not overlap.
seeds_per_run=1000000
say "SEED=$SEED"

new_seeds() { # new_seeds PROFILE COUNT
    check "new seeds of the profile $1" \
        "$PARLEY_BIN" simulate --profile "$1" --from $((SEED * seeds_per_run)) --seeds $(($2 * SCALE)) --twice
}
new_seeds node 12
new_seeds messages 50
new_seeds shards 30
new_seeds lifecycle 90
new_seeds identity 20
new_seeds damage 48
new_seeds placement 60
new_seeds fleet 25
new_seeds proxy 45
new_seeds planner 100
new_seeds lite 1000
new_seeds std 200
new_seeds members 400
new_seeds scarce 300
check "half-working nodes, lost hosts and leader zones" "$PARLEY_BIN" simulate --profile fleet --from 1 --seeds 11
check "a proxy that closes, freezes and fails" "$PARLEY_BIN" simulate --profile proxy --from 1 --seeds 9
check "shards that move, divide and are packed" "$PARLEY_BIN" simulate --profile shards --from 1 --seeds 1000
check "all faults, and all rare states" "$PARLEY_BIN" simulate --profile std --from 1 --seeds 2000 --twice --marks
check "every order" "$PARLEY_BIN" explore --states 300000
summary
