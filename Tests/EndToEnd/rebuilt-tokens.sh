#!/usr/bin/env bash
# Fencing tokens never repeat in a rebuilt cluster or a new namespace, while IDs stay short.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
P=$(url 1)
export PARLEY_ENDPOINTS=$P PARLEY_TIMEOUT=20s
parley() { "$PARLEY_BIN" "$@"; }
lock_token() { get -X POST "$1/locks/a/acquire?owner=me" | jq .token; }
claim_token() { parley task add k 1 >/dev/null && parley task claim | jq '.. | .token? // empty'; }
partition_token() {
    get -X PUT "$P/groups/g?partitions=1" >/dev/null && get -X POST "$P/groups/g/join?worker=w" | jq '.tokens[0]'
}
part_token() {
    local job='{"split":{"range":[0,1],"size":1},"combine":"sum"}'
    get -X POST "$P/jobs/$(get "$P/jobs" --json "$job" | jq -r .id)/parts/claim?worker=w" | jq .token
}
last=0
grows() { # grows NAME COMMAND...
    local token
    token=$("${@:2}")
    check "$1" test "$token" -gt "$last" -a "$token" -lt $((1 << 53))
    last=$token
}

for round in first rebuilt; do
    start_all
    wait_ready
    grows "the $round cluster's lock token is the greatest" lock_token "$P"
    grows "so is a claim's" claim_token
    grows "a partition's" partition_token
    grows "and a part's" part_token
    check "a task's ID is short" grep -qxE 't-[0-9]{1,3}' <(parley task add k 1 | jq -r .id)
    for name in a b a; do
        parley ns create "$name" >/dev/null
        grows "a new namespace $name has greater tokens" lock_token "$P/ns/$name"
        get -X POST "$P/ns/$name/locks/a/release?token=$last" >/dev/null
        parley ns delete "$name" --confirm "$name" >/dev/null
    done
    end_all
    rm -r "${WORK:?}"/n?
done
