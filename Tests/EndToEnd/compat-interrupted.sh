#!/usr/bin/env bash
# Each fixture of an earlier release reaches its recorded state, although its first starts are killed at random moments.
# SEED selects the moments, and RELEASES the fixtures.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=fixtures-lib.sh
source "$(dirname "$0")/fixtures-lib.sh"
# shellcheck source=fixture-checks-lib.sh
source "$(dirname "$0")/fixture-checks-lib.sh"
RANDOM=${SEED:=1}
say "SEED=$SEED"

pause() { sleep "$(($1 / 1000)).$(printf %03d $(($1 % 1000)))"; } # pause MILLISECONDS
# The starts last longer and longer, so that the kills cover the loading, the election and the rise of the level on any machine.
before_launch() {
    local limit=40 kills=0 was_ready=false died=0 nodes first n
    read -ra nodes <<<"$NODES"
    until $was_ready || [ "$limit" -gt 30000 ]; do
        "$@"
        first=$((RANDOM % ${#nodes[@]}))
        pause $((limit / 2 + RANDOM % (limit / 2)))
        # The other nodes run a little longer, and may commit without the first.
        for n in "${nodes[@]:first}" "${nodes[@]:0:first}"; do
            if curl -fs -m 0.05 -o /dev/null "$(url "$n")/readyz"; then was_ready=true; fi
            end KILL "$n"
            [ "$STATUS" = 137 ] || { died=$((died + 1)); tail -n 3 "$WORK/n$n.log"; }
            pause $((RANDOM % 40))
        done
        kills=$((kills + 1))
        limit=$((limit * 8 / 5))
    done
    same "no node has exited by itself during $kills killed starts" 0 "$died"
}

for release in ${RELEASES:-$(cd "$fixtures" && dirname -- */digests.txt)}; do
    check_fixtures "$release"
done
