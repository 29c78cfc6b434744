#!/usr/bin/env bash
# Every bug that a test build can bring back in links, broadcast, gossip and clocks is brought back: the tests of these
# targets must fail with each of them, and pass without. What they do not find is a gap in the tests.
#
#   Tests/EndToEnd/planted-datagrams.sh [NAME...]     all bugs, or these
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
programs=$(bash .ci/build planted)
work=$(mktemp -d "${TMPDIR:-/tmp}/parley-planted.XXXXXX")
trap 'rm -rf "$work"' EXIT
# A test that does not end within so many seconds has failed, too. The closed pipe ends the run after its first failure.
try() {
    NO_COLOR=1 PARLEY_PLANT=$1 timeout "${LIMIT:-180}" "$programs/parleyPackageTests.xctest" --testing-library swift-testing \
        --filter '^(Links|Gossip|Clocks)Tests\.' 2>&1 | sed '/^✘/q' >"$work/out" && grep -aq '^✔ Test run with [1-9]' "$work/out"
}
try none || { echo "the tests fail without any planted bug, too:"; grep -m 10 '✘' "$work/out"; exit 2; }
found=0 missed=()
for name in $(sed -n 's/^    case \([a-zA-Z]*\)$/\1/p' Sources/Core/Primitives/PlantedDatagramBug.swift); do
    if [ $# -gt 0 ] && [[ " $* " != *" $name "* ]]; then continue; fi
    start=$SECONDS
    if try "$name"; then
        missed+=("$name")
        echo "$name: not found ($((SECONDS - start)) s)"
    else
        found=$((found + 1))
        echo "$name: found after $((SECONDS - start)) s: $(tail -n 1 "$work/out" | cut -c1-200)"
    fi
done
echo "$found planted bugs found, ${#missed[@]} not: ${missed[*]:-}"
echo "$found passed, ${#missed[@]} failed"
[ "$found" -gt 0 ] && [ ${#missed[@]} = 0 ]
