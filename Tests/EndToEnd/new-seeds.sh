#!/usr/bin/env bash
# The randomised tests with seeds that no earlier run has tried. SEED repeats a run, and MINUTES is the time per profile.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
export SEED=${SEED:-$(date +%s)}
# More than one run gets through, so that the ranges of two runs do not overlap.
seeds_per_run=1000000
say "SEED=$SEED"
for profile in lite std members scarce lifecycle placement planner node; do
    check "the simulator's profile $profile" \
        "$PARLEY_BIN" simulate --profile "$profile" --from $((SEED * seeds_per_run)) --minutes "${MINUTES:-4}"
done
check "faults on real processes" bash "$(dirname "$0")/rounds.sh"
check "the same requests to etcd and Parley" bash "$(dirname "$0")/etcd-differential.sh"
