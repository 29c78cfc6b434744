#!/usr/bin/env bash
# The randomised tests of real processes, with a seed that no earlier run has tried. SEED repeats a run.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
export SEED=${SEED:-$(date +%s)}
say "SEED=$SEED"
check "faults on real processes" bash "$(dirname "$0")/rounds.sh"
check "the same 20,000 requests to etcd and Parley" env REQUESTS=20000 bash "$(dirname "$0")/etcd-differential.sh"
