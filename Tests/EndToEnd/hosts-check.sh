#!/usr/bin/env bash
# The hosts of docker/hosts.yaml join the cluster that docker/compose.yaml runs, take replicas, and keep them when their
# containers are removed and created again.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=compose-lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/compose-lib.sh"
P=http://127.0.0.1:7071

compose() { run_compose -p "$PROJECT" -f "$FILES/compose.yaml" -f "$FILES/hosts.yaml" "$@"; }
is_balanced() {
    [ "$(get "$P/placement" | jq -c '[.nodes[].replicas, .moves]')" = '[1,1,1,1,1,1,[]]' ] &&
        [ "$(get "$P/ns/scaled" | jq -c '.groups | group_by(.group) | map(length)')" = '[2,2]' ]
}
has_keys() { [ "$(curl -s -m 10 "$P/ns/scaled/kv?count" | jq .count)" = 40 ]; }
is_healthy() { get "$P/gossip" | jq -e '[.members[] | select(.state == "alive" and .rtt_ms)] | length == 5' >/dev/null; }

get -X PUT "$P/ns/scaled" --json '{"shards":4}' >/dev/null
get -X PUT "$P/ns/scaled/kv/k[1-40]" -d v >/dev/null
check "keys are written" has_keys
check "three hosts start" compose up -d --no-deps --no-build host{1,2,3}
check "and take half of the shards" within 90 is_balanced
# Like `down`, this keeps only named volumes for the next `up`.
check "their containers are removed" compose rm --stop --force -v host{1,2,3}
check "and created again" compose up -d --no-deps --no-build host{1,2,3}
check "they return as the same members" within 60 is_healthy
check "with the same replicas" is_balanced
check "and the data" within 30 has_keys
compose rm --stop --force -v host{1,2,3} >/dev/null
"$ENGINE" volume rm "$PROJECT"_host{1,2,3} >/dev/null
