#!/usr/bin/env bash
# The data and backups of all releases, and the clients and nodes of the previous one, keep working.
# Tests/Compatibility/README.md describes the fixtures.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=releases-lib.sh
source "$(dirname "$0")/releases-lib.sh"
# shellcheck source=fixtures-lib.sh
source "$(dirname "$0")/fixtures-lib.sh"
# shellcheck source=fixture-checks-lib.sh
source "$(dirname "$0")/fixture-checks-lib.sh"
openapi=$repository/openapi/openapi.json
old=$WORK/old-parley

query_parameters() { # query_parameters METHOD PATH: the required ones
    jq -r --arg method "$1" --arg path "$2" '. as $all | .paths[$path][$method].parameters[]
        | if has("$ref") then $all.components.parameters[."$ref" | split("/") | last] else . end
        | select(.in == "query" and .required).name' "$openapi"
}
# A parameter may become required in the document if the release already rejected requests without it.
check_api() { # check_api RELEASE
    local differences line method path parameter others
    differences=$(unannounced "$1" python3 "$fixtures/openapi_diff.py" "$fixtures/$1/openapi.json.xz" "$openapi")
    no_output "$1: the API is still there" sed '/: [^ ]* is newly required$/d' <<<"$differences"
    differences=$(sed -n '/: [^ ]* is newly required$/p' <<<"$differences")
    [ -n "$differences" ] || return 0
    [ -e "$old" ] || { skip "$1: newly required parameters need the release's program, which .ci/extended upgrades builds"; return; }
    NODES=1 PARLEY_BIN=$old start 1
    wait_ready
    while IFS= read -r line; do
        read -r method path parameter _ <<<"$line"
        others=$(query_parameters "${method,,}" "${path%:}" | sed "/^$parameter\$/d; s/\$/=1/" | paste -sd '&')
        path=$(sed 's/{[a-z_]*}/1/g; s/:$//' <<<"$path")
        same "$1: $line, but the release required it too" "$parameter" \
            "$(curl -s -m 5 -X "$method" "$(url 1)$path?$others" | jq -r .parameter)"
    done <<<"$differences"
    reset
}

serves() { # serves VALUE: every node accepts a write and returns the last one
    local i
    for i in $NODES; do get -o /dev/null -X PUT "$(url "$i")/kv/$1-$i?timeout=10s" -d "$1" || return; done
    for i in $NODES; do [ "$(get "$(url "$i")/kv/$1-3")" = "$1" ] || return; done
}
replace() { # replace RELEASE NODE PROGRAM STEP
    end TERM "$2"
    PARLEY_BIN=$3 start "$2"
    wait_ready
    check "$1: rolling upgrade, $4" serves "$4"
}
is_settled() { [ "$(get "$(url 2)/ns/solo" | jq -r .state)" = ready ]; }
check_upgrade() { # check_upgrade RELEASE
    [ -e "$old" ] || { skip "$1: the rolling upgrade needs the release's program, which .ci/extended upgrades builds"; return; }
    PARLEY_BIN=$old start_all
    wait_ready
    check "$1: rolling upgrade, all-old" serves all-old
    replace "$1" 1 "$PARLEY_BIN" one-new
    replace "$1" 2 "$PARLEY_BIN" two-new
    get -o /dev/null -X PUT "$(url 1)/ns/solo" --json '{"nodes":["n1"]}'
    get -o /dev/null -X PUT "$(url 1)/ns/solo/kv/k?timeout=10s" -d kept
    replace "$1" 1 "$old" one-rolled-back
    get -o /dev/null -X PATCH "$(url 2)/ns/solo" --json '{"nodes":["n3"]}'
    check "$1: a new node's namespace survives the rollback, and moves to an old node" within 30 is_settled
    same "$1: with its data" kept "$(get "$(url 3)/ns/solo/kv/k")"
    replace "$1" 1 "$PARLEY_BIN" two-new-again
    replace "$1" 3 "$PARLEY_BIN" all-new
    check "$1: the cluster rises to the newest level" within 20 has_level 1 "$NEWEST_LEVEL"
    same "$1: the first writes are still there" all-old "$(get "$(url 1)/kv/all-old-2")"
    reset
}

for document in "$fixtures"/*/openapi.json.xz; do
    release=$(basename "$(dirname "$document")")
    check_fixtures "$release"
    # Of the earlier releases, only the data stays compatible.
    [ "$release" = "$PREVIOUS_RELEASE" ] || continue
    # A build takes too long for .ci/integration.
    if [ -n "${BUILD_RELEASES:-}" ] || is_release_built "$release"; then install_release "$release" "$old"; fi
    check_api "$release"
    no_output "$release: its commands and options are still accepted" \
        unannounced "$release" python3 "$fixtures/commands_diff.py" "$fixtures/$release/commands.json.xz" "$PARLEY_BIN"
    check_upgrade "$release"
done
