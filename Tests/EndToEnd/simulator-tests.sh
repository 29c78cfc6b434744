#!/usr/bin/env bash
# The unit tests of the simulator itself, which run whole clusters in a debug build.
set -euo pipefail
# shellcheck source=Tests/EndToEnd/checks.sh
. "$(dirname "$0")/checks.sh"
cd "$(dirname "$0")/../.."
code=0
output=$(SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=$(nproc) \
    swift test -debug-info-format none --disable-index-store --filter '^SimulatorTests\.' 2>&1) || code=$?
echo "$output"
same "the tests pass" 0 "$code"
check "the filter matches tests" grep -aqE 'Test run with [1-9][0-9]* tests? ' <<<"$output"
no_output "none is skipped" sed -nE '/^[^ ]+ +Test .* skipped(: ".*"|\.)$/p' <<<"$output"
summary
