#!/usr/bin/env bash
# Every bug that a test build can bring back in real processes is brought back. The test that stands beside it below must pass
# without it and fail with it. Needs root, and half an hour beside the builds.
#
#   Tests/EndToEnd/planted-machines.sh [NAME...]     all bugs, or these
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
declare -A finder=(
    [foundsWithoutAll]='by_script disks'
    [cutLogVotes]='by_script regressions/segment-cut'
    [behindPassesForWell]='by_script thin-line'
    [transportLooksUp]='by_suite NamedPeerTests'
    [keepsFirstAddress]='by_script regressions/swapped-addresses'
    [keepsMisdirected]='by_suite NamedPeerTests'
    [ignoresAdvertised]='by_script peers'
    [endsMovingBatch]='by_suite TransportTests'
    [batchesIgnoreLine]='by_suite PeerLinkTests'
    [heedsLateHandOver]='by_suite StaleTransferTests'
    [renewsForVanished]='by_script vanished'
    [grantsToVanished]='by_script vanished'
    [peersHaveNoPlaces]='by_script crowded'
    [keepsFewDescriptors]='by_script regressions/few-descriptors'
    [logLinesBlock]='by_script regressions/unread-log'
    [listsInOneTurn]='by_script room'
    [historyInOneTurn]='by_suite LongChangeTests'
    [ignoresContainer]='by_script room'
    [keepsFreedMemory]='by_script room'
    [snapshotIgnoresBudget]='by_script snapshot-room'
    [fetchOutrunsDisk]='by_script snapshot-room'
    [followsUnconfirmedClock]='by_script clock-set'
    [outageDelaysDates]='by_script regressions/run-at-after-an-outage'
    [sleepDoesNotCount]='by_script clock-set'
    [oldCopyIsFresh]='by_script clock-set'
    [stopResetsClients]='by_script regressions/stop-resets-clients'
    [repeatsPutUnkeyed]='by_suite FailoverTests'
)
programs=$(bash .ci/build planted)
work=$(mktemp -d "${TMPDIR:-/tmp}/parley-planted.XXXXXX")
trap 'if [ $? = 0 ]; then rm -rf "$work"; else echo "logs are in $work"; fi' EXIT
export PARLEY_BIN=$programs/parley TMPDIR=$work

# Ends the script at its first failure, because later checks often wait for their timeouts.
by_script() {
    timeout 600 bash "Tests/EndToEnd/$1.sh" &
    while kill -0 $! 2>/dev/null; do
        if grep -aq ': FAILED: ' "$work/said"; then
            kill $!
            wait $!
            # The signal may interrupt the script's clean-up, and a node that is still stopping keeps its port.
            kill -KILL -- "-$!" 2>/dev/null
            timeout 30 pidwait --pgroup $!
            return 1
        fi
        sleep 1
    done
    wait $!
}
# A filter that matches no test must not pass.
by_suite() {
    timeout 600 "$programs/parleyPackageTests.xctest" --testing-library swift-testing --no-parallel --filter "\.$1/" 2>&1 |
        tee "$work/suite" && grep -aq 'Test run with [1-9]' "$work/suite"
}
passes() { PARLEY_PLANT=$1 $2 </dev/null >"$work/said" 2>&1; } # passes BUG FINDER
complaint() { grep -a -m1 'FAILED\|✘\|ended with' "$work/said" | cut -c1-200; }

declare -A is_sound=()
found=0 missed=()
[ $# -gt 0 ] || set -- $(sed -n 's/^    case //p' Sources/Core/Primitives/PlantedMachineBug.swift)
for name; do
    by=${finder[$name]:?no test is named for $name}
    if [ -z "${is_sound[$by]:-}" ] && ! passes none "$by"; then
        missed+=("$name")
        cp "$work/said" "$work/$name.log"
        echo "$name: ${by#* } fails without the bug, too: $(complaint)"
        continue
    fi
    is_sound[$by]=1
    if passes "$name" "$by"; then
        missed+=("$name")
        echo "$name: not found by ${by#* }"
    else
        found=$((found + 1))
        echo "$name: found: $(complaint)"
    fi
done
echo "$found planted bugs found, ${#missed[@]} not: ${missed[*]:-}"
echo "$found passed, ${#missed[@]} failed"
[ "$found" -gt 0 ] && [ ${#missed[@]} = 0 ]
