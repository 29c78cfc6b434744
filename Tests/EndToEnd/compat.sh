#!/usr/bin/env bash
# Clients, data, backups and nodes of earlier releases keep working. Tests/Compatibility/README.md describes the fixtures.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=releases-lib.sh
source "$(dirname "$0")/releases-lib.sh"
# shellcheck source=fixtures-lib.sh
source "$(dirname "$0")/fixtures-lib.sh"
openapi=$repository/openapi/openapi.json
old=$WORK/old-parley

open_fixture() { # open_fixture RELEASE NAME
    unpack "$1/$2"
    check_digest "$1" "$2" "$WORK"/n?
}
reset() { end_all; rm -rf "$WORK"/n?; }
query_parameters() { # query_parameters METHOD PATH: the required ones
    jq -r --arg method "$1" --arg path "$2" '. as $all | .paths[$path][$method].parameters[]
        | if has("$ref") then $all.components.parameters[."$ref" | split("/") | last] else . end
        | select(.in == "query" and .required).name' "$openapi"
}
# A parameter may become required in the document if the release already rejected requests without it.
check_api() { # check_api RELEASE
    local differences line method path parameter others
    differences=$(python3 "$fixtures/openapi_diff.py" "$fixtures/$1/openapi.json.xz" "$openapi")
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

# Prints the cluster's contents, without the fields that change by themselves. The format is that of answers.txt.
dump() { # dump URL
    local key path volatile='remaining|expires|_in_ms|oldest|lag|node$|leader_url|age|next_run|since|^id$|^time$|contact'
    get "$1/kv/bytes" | sha256sum
    for key in text/gr%C3%B6%C3%9Fe empty changed count leased/x leased/own t/a t/b many/299; do
        echo "$key=$(get "$1/kv/$key")"
    done
    for path in '/kv?limit=1000' '/kv/changed?history' '/leases/day?keys' /locks/deploy /locks/read /elections/boss \
        /semaphores/gpu /barriers/start /queues/mail '/tasks?kind=thumb' '/tasks?kind=once' /workers /schedules/nightly \
        /jobs /groups/g /participants /compaction /requests/key:once-7 '/kv?prefix=big/&count'; do
        echo "## $path"
        curl -sS -m 20 "$1$path" | jq -S --arg volatile "$volatile" \
            'walk(if type == "object" then with_entries(select(.key | test($volatile) | not)) else . end)'
    done
}
check_data() { # check_data RELEASE
    open_fixture "$1" data
    xz -dc "$fixtures/$1/answers.txt.xz" >"$WORK/expected"
    start_all
    wait_ready
    dump "$(url 2)" >"$WORK/actual"
    check "$1: its data directories give the same responses" diff "$WORK/expected" "$WORK/actual"
    same "$1: and accept writes" 201 "$(status -X PUT "$(url 3)/kv/new" -d works)"
    reset
}

dump_secured() {
    local resource typed=(curl -sS -m 20 -o /dev/null -w '%{http_code} %{content_type}\n')
    printf '%s\n' "$(status "$(url 1)/kv/app/page")"
    "${typed[@]}" -u reader:fixture-only "$(url 1)/kv/app/page"
    printf '%s\n' "$(status -u reader:fixture-only "$(url 1)/kv/app/hidden/x")"
    "${typed[@]}" --oauth2-bearer "$(<"$WORK/reader.token")" "$(url 1)/kv/app/page"
    for resource in users roles limits quotas; do
        get --oauth2-bearer "$(<"$WORK/root.token")" "$(url 1)/auth/$resource" | jq -S .items
    done
}
# Later releases may add fields, so only the lines that disappeared count.
missing_lines() {
    dump_secured | tr -d , >"$WORK/actual" && tr -d , <"$WORK/shown" >"$WORK/expected" || return
    diff --unchanged-line-format= --new-line-format= "$WORK/expected" "$WORK/actual" || [ $? = 1 ]
}
restore_all() { # restore_all RELEASE NAME SOURCE [FLAG...]
    local i
    for i in $NODES; do
        "$PARLEY_BIN" restore "${@:3}" --name "n$i" --data-dir "$WORK/n$i" --cluster-name restored --cluster "$(cluster)" >/dev/null
    done
    check_digest "$1" "$2-restored" "$WORK"/n?
}
check_secured() { # check_secured RELEASE
    open_fixture "$1" secured
    start_all
    wait_ready
    no_output "$1: its users, roles, limits and quotas are kept" missing_lines
    reset
    restore_all "$1" secured "$WORK/backup.parley"
    start_all --cluster-name restored
    wait_ready
    no_output "$1: its backup is restored" missing_lines
    reset
}

# Prints what format level 3 added. The format is that of the file `shown` in level3.tar.xz.
dump_level3() {
    local name native etcd consul
    native=$(url 1)
    etcd=$(url 11)
    consul=$(url 21)
    get "$native/ns" | jq -c '[.items[].name] | sort'
    for name in orders carts; do
        get "$native/ns/$name/kv?count" | jq .count
        get "$native/ns/$name/kv?limit=20" | jq -c '[.items[] | [.key, .value[:20]]]'
    done
    get -w '\n' "$native"/ns/carts/kv/{a..f}/late
    get "$native/ns/orders/tasks?kind=ship" | jq -c '[.items[] | [.id, .state]]'
    get "$native/services/web" | jq -c '[.instances[] | [.id, .address, .port, .tags, .meta]]'
    get "$native"/schedules/{early,late} | jq -c '[.cron, .time_zone]'
    get "$etcd/v3/kv/range" -d '{"key":"ZS8=","range_end":"ZTA="}' | jq -Sc .kvs
    get "$consul/v1/kv/c/?recurse" | jq -c '[.[] | [.Key, .Flags, .Value, .Session, .LockIndex]]'
    get "$consul/v1/catalog/service/db" | jq -c '[.[] | [.ServiceID, .ServicePort]]'
}
expect_dump() { # expect_dump FUNCTION NAME [FLAG...]
    local i
    for i in $NODES; do
        start "$i" --listen-etcd "127.0.0.1:$((PORT + i + 9))" --listen-consul "127.0.0.1:$((PORT + i + 19))" "${@:3}"
    done
    wait_ready
    "$1" >"$WORK/actual"
    check "$2" diff "$WORK/shown" "$WORK/actual"
    reset
}
check_level3() { # check_level3 RELEASE
    open_fixture "$1" level3
    expect_dump dump_level3 "$1: its namespaces, services, and etcd and Consul data are kept"
    restore_all "$1" level3 "$WORK/backup.tar"
    expect_dump dump_level3 "$1: its backup archive is restored" --cluster-name restored
}

# Prints what format level 4 added. The format is that of the file `shown` in level4.tar.xz.
dump_level4() {
    local name native
    native=$(url 1)
    get "$native/ns" | jq -c '[.items[] | [.name, .max_bytes]] | sort'
    for name in early late; do
        get "$native/ns/$name-copy/kv" | jq -c '[.items[] | [.key, .value]]'
        get "$native/schedules/$name" | jq -c '[.cron, .paused]'
        get "$native/kv?prefix=$name/&count" | jq .count
    done
    get "$native/tasks?kind=ship" | jq -c '[.items[] | [.id, .state, .time_limit_ms]]'
    get "$(url 21)/v1/catalog/service/db.main" | jq -Sc '[.[] | [.ServiceID, .ServiceTaggedAddresses.wan]]'
}
check_level4() { # check_level4 RELEASE
    open_fixture "$1" level4
    expect_dump dump_level4 "$1: its limits, paused schedules and restored namespaces are kept"
    restore_all "$1" level4 "$WORK/backups" --at latest --identity "$WORK/fixture.key"
    expect_dump dump_level4 "$1: its encrypted scheduled backups are restored" --cluster-name restored
    rm -rf "$WORK/backups"
}

as_root() { get -m 30 --retry 10 --retry-delay 1 --oauth2-bearer "$(<"$WORK/root.token")" "$@"; }
base64url() { basenc --base64url -w0 | tr -d =; }
log_in() { # log_in SUBJECT: prints a token for a JWT of the fixture's issuer
    local text claims='{"iss":"https://issuer.invalid","aud":"parley","sub":"ci:%s","exp":%s}'
    text=$(printf '{"alg":"RS256","typ":"JWT"}' | base64url)
    # shellcheck disable=SC2059 # the format is a constant
    text+=.$(printf "$claims" "$1" $(($(date +%s) + clock_offset + 600)) | base64url)
    text+=.$(printf %s "$text" | openssl dgst -sha256 -sign "$WORK/issuer.key" | base64url)
    get "$(url 1)/auth/jwt" --json "{\"jwt\":\"$text\"}" | jq -r .token
}
# Prints what format level 5 added. The format is that of the file show.txt in level5.tar.xz.
dump_level5() {
    local name native
    native=$(url 1)
    "$PARLEY_BIN" apply -f "$WORK/settings" --dry-run --exit-code --endpoints "$native" --timeout 60s \
        --token-file "$WORK/root.token" 2>&1
    for name in early late; do
        get -w '\n' --retry 10 --retry-delay 1 --oauth2-bearer "$(log_in "$name")" "$native/ns/$name/kv/config/version"
        as_root "$native/ns/$name/tasks?kind=ship" | jq -c '[.items[] | [.id, .state, .max_attempts]]'
    done
    as_root "$native/ns/carts/kv?count" | jq .count
    as_root "$native/ns/carts/kv?prefix=u" | jq -c '[.items[] | [.key, .value, .revision]]'
    as_root "$native/ns/carts/queues/q[1-24]" | jq .ready | xargs
}
# Prints what a restore ends: the locks, and a watch across shards. The format is that of live.txt.
dump_live() {
    as_root "$(url 1)/ns/carts/locks/u[1-24]%2Fearly" | jq .holder.token | xargs
    as_root "$(url 1)/ns/carts/watch?prefix=u&from=$(<"$WORK/position")&max=24" | jq -c '.events[]? | [.key, .value]' | sort | xargs
}
start_in_zones() { # start_in_zones [FLAG...]
    local i
    for i in $NODES; do start "$i" --zone "z$i" "$@"; done
    wait_ready
}
check_level5() { # check_level5 RELEASE
    open_fixture "$1" level5
    start_in_zones
    dump_level5 >"$WORK/actual"
    check "$1: its issuers, applied settings and 48 shards are kept after a kill" diff "$WORK/show.txt" "$WORK/actual"
    dump_live >"$WORK/actual"
    check "$1: with their locks and watch positions" diff "$WORK/live.txt" "$WORK/actual"
    reset
    restore_all "$1" level5 "$WORK/backups" --at latest
    start_in_zones --cluster-name restored
    dump_level5 >"$WORK/actual"
    check "$1: its scheduled backups with manifests are restored" diff "$WORK/show.txt" "$WORK/actual"
    reset
    rm -rf "$WORK/backups"
}

has_level() { [ "$(get "$(url "$1")/cluster" | jq .level)" = "$2" ]; }
# Every release has appended to this log, so its replay passes through the rules of all levels.
check_upgraded() { # check_upgraded RELEASE
    local NODES=1
    open_fixture "$1" upgraded
    no_output "$1: the upgraded log has no checkpoint" find "$WORK/n1" -name '*.checkpoint'
    start 1
    wait_ready
    check "$1: it rises to the newest level" within 20 has_level 1 "$NEWEST_LEVEL"
    same "$1: with the writes of every release" 5 "$(get "$(url 1)/kv?prefix=release/&count" | jq .count)"
    same "$1: and the first one's lock" ann "$(get "$(url 1)/locks/l-78509e5" | jq -r .holder.owner)"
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
has_namespaces() { [ -e "$fixtures/$1/level3.tar.xz" ]; }
is_settled() { [ "$(get "$(url 2)/ns/solo" | jq -r .state)" = ready ]; }
check_upgrade() { # check_upgrade RELEASE
    [ -e "$old" ] || { skip "$1: the rolling upgrade needs the release's program, which .ci/extended upgrades builds"; return; }
    PARLEY_BIN=$old start_all
    wait_ready
    check "$1: rolling upgrade, all-old" serves all-old
    replace "$1" 1 "$PARLEY_BIN" one-new
    replace "$1" 2 "$PARLEY_BIN" two-new
    if has_namespaces "$1"; then
        get -o /dev/null -X PUT "$(url 1)/ns/solo" --json '{"nodes":["n1"]}'
        get -o /dev/null -X PUT "$(url 1)/ns/solo/kv/k?timeout=10s" -d kept
    fi
    replace "$1" 1 "$old" one-rolled-back
    if has_namespaces "$1"; then
        get -o /dev/null -X PATCH "$(url 2)/ns/solo" --json '{"nodes":["n3"]}'
        check "$1: a new node's namespace survives the rollback, and moves to an old node" within 30 is_settled
        same "$1: with its data" kept "$(get "$(url 3)/ns/solo/kv/k")"
    fi
    replace "$1" 1 "$PARLEY_BIN" two-new-again
    replace "$1" 3 "$PARLEY_BIN" all-new
    check "$1: the cluster rises to the newest level" within 20 has_level 1 "$NEWEST_LEVEL"
    same "$1: the first writes are still there" all-old "$(get "$(url 1)/kv/all-old-2")"
    reset
}

for document in "$fixtures"/*/openapi.json.xz; do
    release=$(basename "$(dirname "$document")")
    rm -f "$old"
    # A build takes too long for .ci/integration.
    if [ -n "${BUILD_RELEASES:-}" ] || is_release_built "$release"; then install_release "$release" "$old"; fi
    check_api "$release"
    no_output "$release: its commands and options are still accepted" \
        python3 "$fixtures/commands_diff.py" "$fixtures/$release/commands.json.xz" "$PARLEY_BIN"
    check_data "$release"
    # The first release had no authentication and no backups.
    [ "$release" = 78509e5 ] || check_secured "$release"
    if has_namespaces "$release"; then check_level3 "$release"; fi
    if [ -e "$fixtures/$release/level4.tar.xz" ]; then check_level4 "$release"; fi
    if [ -e "$fixtures/$release/level5.tar.xz" ]; then check_level5 "$release"; fi
    if [ -e "$fixtures/$release/upgraded.tar.xz" ]; then check_upgraded "$release"; fi
    PARLEY_BIN=$current
    check_upgrade "$release"
done
