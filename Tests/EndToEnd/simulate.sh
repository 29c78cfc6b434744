#!/usr/bin/env bash
# Whole clusters in virtual time, on ranges of seeds that never change; simulate-long.sh has more.
# Last, every order of a few events. A failing seed prints the line that runs it again.
set -euo pipefail
. "$(dirname "$0")/checks.sh"
cd "$(dirname "$0")/../.."
parley=${PARLEY_BIN:-.build-release/bin/parley}
check "all faults, and 1 % of the seeds twice" "$parley" simulate --profile std --from 1 --seeds 150 --twice
check "members that change" "$parley" simulate --profile members --from 1 --seeds 75
check "thin lines, little memory, one machine in trouble" "$parley" simulate --profile scarce --from 1 --seeds 50
check "recoveries, power failures and restores" "$parley" simulate --profile lifecycle --from 1 --seeds 3 --twice
check "namespaces that move" "$parley" simulate --profile placement --from 1 --seeds 4 --twice
check "shards that move, divide and are packed" "$parley" simulate --profile shards --from 1 --seeds 3 --twice
check "a follower with a slow disk relays" "$parley" simulate --profile fleet --from 0x43 --seeds 1
check "a hold moves around a cut link" "$parley" simulate --profile fleet --from 0x101 --seeds 1
check "logins with a JWT" "$parley" simulate --profile identity --from 1 --seeds 2
check "inboxes, broadcasts and topics" "$parley" simulate --profile messages --from 1 --seeds 4
check "damaged logs" "$parley" simulate --profile damage --from 1 --seeds 8
check "a leader whose large packets are lost" "$parley" simulate --profile proxy --from 8 --seeds 1

reports() { # reports EXIT_CODE PATTERN OPTION...
    local output
    output=$(exits_with "$1" "$parley" simulate --profile lifecycle "${@:3}") && grep -E "$2" <<<"$output" && return
    tail -n 40 <<<"$output"
    return 1
}
# A seed's plan does not depend on the server's build. Seed 13 interrupts the sync of a large write, and loses half of
# the sectors. Seed 7 cuts the power of all machines during a checkpoint, and loses all unsynced changes.
check "a power failure tears a write" reports 0 'tornWrite [1-9]' --seed 13
check "a blackout undoes a directory operation" reports 0 'blackout 1.*lost(Creation|Rename|Removal) [1-9]' --seed 7
check "nodes that do not sync are caught" \
    reports 1 '^failed at .* s: (durable|noCrash|recovery):' --seed 7 --plant ignoresSyncs

check "500 machines" "$parley" simulate --profile planner --from 1 --seeds 2
check "crashes" "$parley" simulate --profile lite --from 1 --seeds 200
check "every order" "$parley" explore --states 300000
summary
