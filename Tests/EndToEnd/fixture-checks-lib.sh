# shellcheck shell=bash
# Starts nodes on the fixtures of a release, and compares their responses with the recorded ones. Sourced after fixtures-lib.sh.
# shellcheck disable=SC2154 # fixtures-lib.sh sets the variables

open_fixture() { # open_fixture RELEASE NAME
    unpack "$1/$2"
    check_digest "$1" "$2" "$WORK"/n?
}
reset() { end_all; rm -rf "$WORK"/n?; }
before_launch() { :; }
launch() { # launch COMMAND...: the command starts the nodes, for the first time on their directories
    before_launch "$@"
    "$@"
    wait_ready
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
    launch start_all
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
    launch start_all
    no_output "$1: its users, roles, limits and quotas are kept" missing_lines
    reset
    restore_all "$1" secured "$WORK/backup.parley"
    launch start_all --cluster-name restored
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
start_with_ports() { # start_with_ports [FLAG...]
    local i
    for i in $NODES; do
        start "$i" --listen-etcd "127.0.0.1:$((PORT + i + 9))" --listen-consul "127.0.0.1:$((PORT + i + 19))" "$@"
    done
}
expect_dump() { # expect_dump FUNCTION NAME [FLAG...]
    launch start_with_ports "${@:3}"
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
}
check_level5() { # check_level5 RELEASE
    open_fixture "$1" level5
    launch start_in_zones
    dump_level5 >"$WORK/actual"
    check "$1: its issuers, applied settings and 48 shards are kept after a kill" diff "$WORK/show.txt" "$WORK/actual"
    dump_live >"$WORK/actual"
    check "$1: with their locks and watch positions" diff "$WORK/live.txt" "$WORK/actual"
    reset
    restore_all "$1" level5 "$WORK/backups" --at latest
    launch start_in_zones --cluster-name restored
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
    launch start 1
    check "$1: it rises to the newest level" within 20 has_level 1 "$NEWEST_LEVEL"
    same "$1: with the writes of every release" 5 "$(get "$(url 1)/kv?prefix=release/&count" | jq .count)"
    same "$1: and the first one's lock" ann "$(get "$(url 1)/locks/l-78509e5" | jq -r .holder.owner)"
    reset
}

check_fixtures() { # check_fixtures RELEASE
    check_data "$1"
    # The first release had no authentication and no backups.
    [ "$1" = 78509e5 ] || check_secured "$1"
    if [ -e "$fixtures/$1/level3.tar.xz" ]; then check_level3 "$1"; fi
    if [ -e "$fixtures/$1/level4.tar.xz" ]; then check_level4 "$1"; fi
    if [ -e "$fixtures/$1/level5.tar.xz" ]; then check_level5 "$1"; fi
    if [ -e "$fixtures/$1/upgraded.tar.xz" ]; then check_upgraded "$1"; fi
    PARLEY_BIN=$current
}
