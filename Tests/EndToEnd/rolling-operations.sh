#!/usr/bin/env bash
# Five nodes with shards, TLS and users lose no acknowledged write and no renewed lock while an operator, who waits only
# for /readyz, replaces every disk and restarts every node (RUNS=replace), or upgrades the previous release (RUNS=upgrade).
# SHARDS, NAMESPACES, LOCKS, LOCK_TTL (seconds), WRITERS and READY_TIMEOUT (seconds) set the size. OLD_BIN is the previous release.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
# shellcheck source=Tests/EndToEnd/releases-lib.sh
. "$(dirname "$0")/releases-lib.sh"
: "${RUNS:=replace upgrade}" "${SHARDS:=48}" "${LOCKS:=1000}" "${LOCK_TTL:=15}" "${WRITERS:=8}" "${READY_TIMEOUT:=180}"
# The shards share one group. These give each node many more to catch up before it is ready.
: "${NAMESPACES:=$((SHARDS / 2))}"
NODES="1 2 3 4 5"
etcd_port=$((PORT + 10))
consul_port=$((PORT + 20))

start_node() {
    start "$1" --tls-cert "$WORK/certs/n$1.crt" --tls-key "$WORK/certs/n$1.key" --tls-ca "$PARLEY_CA" \
        --cluster-key-file "$WORK/cluster.key" --listen-etcd "127.0.0.1:$((etcd_port + $1 - 1))" \
        --listen-consul "127.0.0.1:$((consul_port + $1 - 1))"
}
satisfies() { get --oauth2-bearer "$(<"$WORK/root.token")" "$(url 1)$1" | jq -e "$2" >/dev/null; } # satisfies PATH FILTER
all_groups() { # all_groups FILTER: about each group's /cluster
    local shard other
    satisfies /cluster "$1" || return
    for ((other = 0; other < NAMESPACES; other++)); do satisfies "/ns/other$other/cluster" "$1" || return; done
    for ((shard = 0; shard < SHARDS; shard++)); do satisfies "/ns/load/shards/$shard/cluster" "$1" || return; done
}
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
has_load_started() { [ -e "$WORK/loaded" ] || ! kill -0 "${PID[load]}"; }

start_cluster_and_load() {
    local i
    rm -rf "$WORK"/n? "$WORK"/*.token "$WORK/loaded"
    for i in $NODES; do start_node "$i"; done
    wait_ready
    enable_authentication >/dev/null
    admin ns create load --shards "$SHARDS" --timeout 60s >/dev/null
    for ((i = 0; i < NAMESPACES; i++)); do admin ns create "other$i" --timeout 60s >/dev/null; done
    within "$READY_TIMEOUT" satisfies /ns 'all(.items[]; .state == "ready")'
    grant app read,write=kv acquire=leases acquire=locks read,write=load/kv acquire=load/locks
    python3 "$(dirname "$0")/rolling_load.py" --nodes 5 --native-port "$PORT" --etcd-port "$etcd_port" \
        --consul-port "$consul_port" --ca "$PARLEY_CA" --token-file "$WORK/app.token" --locks "$LOCKS" \
        --ttl "$LOCK_TTL" --writers "$WRITERS" --started-file "$WORK/loaded" >"$WORK/figures.json" &
    PID[load]=$!
    within "$READY_TIMEOUT" has_load_started
    test -e "$WORK/loaded"
}

roll() { # roll replace|restart|upgrade
    local i began
    for i in $NODES; do
        began=$(date +%s%3N)
        end TERM "$i"
        same "$1: n$i stops" 0 "$STATUS"
        [ "$1" != replace ] || rm -rf "$WORK/n$i"
        start_node "$i"
        if ! within "$READY_TIMEOUT" is_ready "$i"; then
            bad "$1: n$i is not ready: $(curl -s -m 5 "$(url "$i")/readyz?verbose")"
            exit 1
        fi
        say "$1: n$i is ready $(($(date +%s%3N) - began)) ms after SIGTERM"
    done
}

figure() { jq "$1" "$WORK/figures.json"; }
verify() { # verify RUN
    check "$1: the shards share one group" \
        within "$READY_TIMEOUT" satisfies /ns/load '.state == "ready" and ([.groups[].group] | unique | length) == 1'
    check "$1: every group has the newest level and tolerates a failure" \
        within 60 all_groups ".level == $NEWEST_LEVEL and .fault_tolerance >= 1"
    # A lock whose renewals had no effect must have time to expire.
    sleep "$LOCK_TTL"
    end TERM load
    same "$1: the clients finish" 0 "$STATUS"
    say "$1: $SHARDS shards, $(<"$WORK/figures.json")"
    same "$1: writes and renewals were acknowledged" true "$(figure '.writes > 0 and .renewals >= .locks_held')"
    same "$1: no acknowledged write is lost" 0 "$(figure .writes_lost)"
    same "$1: no lock is lost" "$LOCKS" "$(figure .locks_held)"
    end_all
}

"$PARLEY_BIN" certs "$WORK/certs" --node=n{1..5}=127.0.0.1 >/dev/null
(umask 077; openssl rand -hex 16 >"$WORK/cluster.key")
echo "cacert = \"$PARLEY_CA\"" >"$WORK/.curlrc"

if [[ $RUNS == *replace* ]]; then
    start_cluster_and_load
    roll replace
    roll restart
    verify replace
fi
if [[ $RUNS == *upgrade* ]]; then
    if [ -z "${OLD_BIN:-}" ]; then
        OLD_BIN=$WORK/old-parley
        install_release "$PREVIOUS_RELEASE" "$OLD_BIN"
    fi
    PARLEY_BIN=$OLD_BIN start_cluster_and_load
    check "upgrade: every group starts at the previous level" all_groups ".level == $NEWEST_LEVEL - 1"
    roll upgrade
    verify upgrade
fi
