#!/usr/bin/env bash
# A node refuses to start among nodes before 0.5.0, and an old cluster comes up after all its nodes were stopped.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=releases-lib.sh
source "$(dirname "$0")/releases-lib.sh"
old=$WORK/old-parley
step="upgrade all nodes to 0.5.0 .* or stop all nodes"
token=

call() { get ${token:+--oauth2-bearer "$token"} "$@"; }
put() { call -o /dev/null -X PUT "$(url "$1")$2?timeout=10s" -d "$3"; }
has_level() { [ "$(call "$(url 1)$1/cluster" | jq .level)" = "$2" ]; }
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
contents() { (cd "$WORK/n1" && find . -type f -exec sha256sum {} + | sort); }
is_refused() { # is_refused NAME FLAG...
    local code=0
    timeout 30 "$PARLEY_BIN" serve --name "$1" --data-dir "$WORK/$1" "${@:2}" </dev/null 2>"$WORK/refusal" || code=$?
    [ "$code" = 1 ] && grep -q "$step" "$WORK/refusal"
}
start_host() { # start_host FLAG...
    "$PARLEY_BIN" serve --name n4 --listen "127.0.0.1:$((PORT + 3))" --data-dir "$WORK/n4" --as host "$@" \
        </dev/null >>"$WORK/n4.log" 2>&1 &
    PID[4]=$!
}
doctor_names_old_node() { grep -q "n3 runs a release .*$step" <<<"$(call "$(url 1)/doctor"; call "$(url 2)/doctor")"; }
enable_auth() {
    token=$(get -X POST "$(url 1)/auth/bootstrap" | jq -r .token)
    call -o /dev/null -X PUT "$(url 1)/auth?enabled=true"
}

check_release() { # check_release RELEASE LEVEL [FLAG...]: the flags are for the old program
    local release=$1 level=$2 before namespace=
    shift 2
    if [ -z "${BUILD_RELEASES:-}" ] && ! is_release_built "$release"; then
        skip "$release: this needs the release's program, which .ci/extended upgrades builds"
        return
    fi
    rm -rf "$old" "$WORK"/n?*
    token=
    install_release "$release" "$old"
    PARLEY_BIN=$old start_all "$@"
    wait_ready
    [ "$level" -lt 2 ] || within 30 has_level "" "$level"
    check "$release: a new node does not join" is_refused n4 --listen "127.0.0.1:$((PORT + 3))" --join "$(url 1)"
    check "$release: and creates nothing" test ! -e "$WORK/n4"
    if [ "$level" -ge 3 ]; then
        namespace=/ns/orders
        call -o /dev/null -X PUT "$(url 1)$namespace"
    fi
    put 1 "$namespace/kv/kept" old
    [ "$level" -lt 2 ] || enable_auth
    put 1 /kv/last old
    PARLEY_AUTH_TOKEN=$token check "$release: nor does one with a token" \
        is_refused n4 --listen "127.0.0.1:$((PORT + 3))" --join "$(url 1)"

    end TERM 1
    before=$(contents)
    check "$release: a rolling upgrade is refused with the upgrade step" \
        is_refused n1 --listen "127.0.0.1:$PORT" --cluster "$(cluster)"
    same "$release: the data directory is unchanged" "$before" "$(contents)"
    PARLEY_BIN=$old start 1 "$@"
    wait_ready
    check "$release: the old program runs on it again" put 1 /kv/again old

    end_all
    start 1
    within 30 get -o /dev/null "$(url 1)/livez" 2>/dev/null
    sleep 3 # Longer than a node waits for a leader before it serves stale reads.
    same "$release: a minority serves nothing" 503 \
        "$(status ${token:+--oauth2-bearer "$token"} "$(url 1)/kv/last?consistency=stale&timeout=1s")"
    start 2
    wait_ready
    check "$release: a majority reaches level 5" has_level "$namespace" 5
    same "$release: with the old data" old "$(call "$(url 2)$namespace/kv/kept")"
    if [ -n "$token" ]; then
        same "$release: and admits no peer without proof" 403 "$(status -X POST "$(url 1)/peer/messages" -d x)"
    fi

    PARLEY_BIN=$old start 3 "$@"
    # A node from before the peer secret fails to authenticate.
    if [ "$level" != 2 ]; then
        check "$release: a stray old node is named" within 30 grep -qs "n3 runs a release .*$step" "$WORK"/n[12].log
        check "$release: also by the doctor" within 30 doctor_names_old_node
    fi
    PARLEY_AUTH_TOKEN=$token start_host --join "$(url 1),$(url 3)"
    check "$release: it keeps no host from joining" within 30 put 4 /kv/host new
    call -o /dev/null -X DELETE "$(url 1)/members/n4"
    end KILL 4
    end TERM 1
    start 1
    check "$release: it keeps no node from restarting" within 20 is_ready 1
    check "$release: and the cluster accepts writes" put 1 "$namespace/kv/new" new
    end TERM 3
    start 3
    wait_ready
    check "$release: the last node completes the upgrade" within 30 has_level "$namespace" "$NEWEST_LEVEL"
    same "$release: and has the new data" new "$(call "$(url 3)$namespace/kv/new")"
    end_all
}

check_release 78509e5 1
check_release 41f90cc 2
check_release c806835 3
check_release 74077b7 4
if [ -x "$old" ] && is_release_built 74077b7; then
    rm -rf "$WORK"/n?*
    NODES=1 PARLEY_BIN=$old start 1
    wait_ready
    PARLEY_BIN=$old start_host --join "$(url 1)"
    within 30 is_ready 4
    end TERM 1
    check "a sole voter is refused beside an old host" is_refused n1 --listen "127.0.0.1:$PORT" --cluster "n1=$(url 1)"
    end KILL 4
fi
check_release 4e1e1e2 4 --max-level 4
