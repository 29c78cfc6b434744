#!/usr/bin/env bash
# The profiles that run whole nodes must find each of their bugs, or the named ones, with a seed that passes without
# the bug. PLANTED_BIN saves the build.
set -euo pipefail
# shellcheck source=Tests/EndToEnd/checks.sh
. "$(dirname "$0")/checks.sh"
cd "$(dirname "$0")/../.."
PARLEY_BIN=${PLANTED_BIN:-$(bash .ci/build planted)/parley}
export PARLEY_BIN
max_seeds=300
# The seeds to try first, because a run takes seconds. Update one when the search reports another.
declare -A known_seed=(
    [readyBeforeRebuild]=201
    [trustsOutdatedCatalogue]=223
    [namespaceIgnoresMemory]=30
    [skipsFinalBackup]=6
    [overlooksOutage]=117
    [relayKeepsHold]=14
    [mirrorKeepsTokens]=10
    [skipsReauthorization]=249
    [ignoresUnappliedIdentity]=11
)

verdict() { { "$PARLEY_BIN" simulate --profile "$profile" "$@" || true; } | tail -1; }
finds() { # finds BUG
    local seed result
    for seed in ${known_seed[$1]:-} $(seq "$max_seeds"); do
        result=$(verdict --seed "$seed" --plant "$1")
        [ "$result" != passed ] || continue
        echo "$1: seed $seed ${result:0:200}"
        [[ $result == "failed at"* && $(verdict --seed "$seed") == passed ]]
        return
    done
    return 1
}

category() { sed -n "\|^    /// $1[0-9]*: |,/^    case /s/^    case //p" Sources/Core/Primitives/Planted{,Node}Bug.swift; }
bugs_of() { # bugs_of PROFILE
    case $1 in
        node) sed -n 's/^    case //p' Sources/Core/Primitives/PlantedNodeBug.swift | grep -vxFf <(category G) ;;
        shards) category G ;;
        lifecycle) category H && echo doesNotSync ;;
        placement) category P ;;
    esac
}

for profile in node shards lifecycle placement; do
    for bug in $(bugs_of "$profile"); do
        if [[ $# = 0 || " $* " == *" $bug "* ]]; then check "$bug is found" finds "$bug"; fi
    done
done
summary
