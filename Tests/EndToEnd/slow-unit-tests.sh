#!/usr/bin/env bash
# The test targets that .ci/run does not build: see slow_test_targets in .ci/lib.sh.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=checks.sh
source Tests/EndToEnd/checks.sh
# shellcheck source=../../.ci/lib.sh
source .ci/lib.sh
timed='^LinearizabilityTests\.(Speed|Corpus)Tests/'

programs=$(bash .ci/build planted)
unit_test_runner=("$programs/parleyPackageTests.xctest" --testing-library swift-testing)
for target in $slow_test_targets; do check "$target" unit_tests --filter "^${target//-/_}\\." --skip "$timed"; done
check "those that depend on timing" unit_tests --filter "$timed"
while IFS= read -r reason; do skip "$reason"; done <"$results/skips"
summary
