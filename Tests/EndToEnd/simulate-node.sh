#!/usr/bin/env bash
# A short run of whole nodes in virtual time; simulate-long.sh has more seeds.
set -euo pipefail
# shellcheck source=Tests/EndToEnd/checks.sh
. "$(dirname "$0")/checks.sh"
cd "$(dirname "$0")/../.."
parley=${PARLEY_BIN:-.build-release/bin/parley}
check "three seeds pass, and the first gives the same trace twice" \
    nice "$parley" simulate --profile node --from 1 --seeds 3 --jobs 1 --twice
summary
