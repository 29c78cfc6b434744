#!/usr/bin/env bash
# The test targets that .ci/run does not build: see slow_test_targets in .ci/lib.sh.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=checks.sh
source Tests/EndToEnd/checks.sh
# shellcheck source=../../.ci/lib.sh
source .ci/lib.sh
timed='^LinearizabilityTests\.(Speed|Corpus)Tests/'

debug_build
for target in $slow_test_targets; do check "$target" unit_tests --filter "^$target\\." --skip "$timed"; done
check "those that depend on timing" unit_tests --filter "$timed"
while IFS= read -r reason; do skip "$reason"; done <"$results/skips"
summary
