# shellcheck shell=bash
# Nodes that serve the etcd API. Sourced after lib.sh.
export ETCDCTL_API=3 no_proxy='*'
etcd_address() { echo "127.0.0.1:$((PORT + 49 + $1))"; }
etcd_url() { echo "${ETCD_SCHEME:-http}://$(etcd_address "$1")"; }
etcd_endpoints() { local i list=; for i in $NODES; do list="$list,$(etcd_url "$i")"; done; echo "${list#,}"; }
start_etcd() { start "$1" --listen-etcd "$(etcd_address "$1")" "${@:2}"; }
ctl() { timeout 30 etcdctl --endpoints "${AT:-$(etcd_endpoints)}" --dial-timeout 10s --command-timeout 15s "$@"; }
has_client_urls() { [ "$(ctl member list -w json | jq '[.members[].clientURLs // empty] | length')" = "$(wc -w <<<"$NODES")" ]; }
# fails_with TEXT COMMAND...: the command must fail, and say TEXT.
fails_with() {
    local output
    if output=$("${@:2}" 2>&1); then output="it succeeded: $output"; elif grep -qF -- "$1" <<<"$output"; then return 0; fi
    say "${output:0:400}"
    return 1
}
# start_real_etcd NUMBER [FLAG...]: Debian's etcd, or the program $ETCD, at `etcd_url NUMBER`. It also takes the next port.
start_real_etcd() {
    local client peer
    client=$(etcd_url "$1") peer=http://$(etcd_address $(($1 + 1)))
    ETCD=${ETCD:-$(tool etcd)/usr/bin/etcd}
    "$ETCD" --data-dir "$WORK/etcd$1" --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
        --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" "${@:2}" </dev/null >>"$WORK/etcd$1.log" 2>&1 &
    # shellcheck disable=SC2034 # lib.sh ends these processes
    PID["etcd$1"]=$!
    within 30 is_etcd_healthy "$client"
}
is_etcd_healthy() { [ "$(status "$1/health")" = 200 ]; }
# Starts the nodes with TLS and authentication; `ctl` is then root. Needs secured.sh.
start_secured_etcd() {
    local i
    "$PARLEY_BIN" certs "$WORK/certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 >/dev/null
    echo "cacert = \"$PARLEY_CA\"" >>"$WORK/.curlrc"
    export ETCD_SCHEME=https ETCDCTL_CACERT=$PARLEY_CA
    for i in $NODES; do restart_secured_etcd "$i"; done
    wait_ready
    within 10 has_client_urls
    { ctl user add root:root-secret && ctl role add root && ctl user grant-role root root && ctl auth enable; } >/dev/null
    export ETCDCTL_USER=root:root-secret
    mkdir "$WORK/admin"
    printf 'cacert = "%s"\nuser = "%s"\n' "$PARLEY_CA" "$ETCDCTL_USER" >"$WORK/admin/.curlrc"
}
secured_leader() { CURL_HOME=$WORK/admin leader; }
restart_secured_etcd() { start_etcd "$1" --tls-cert "$WORK/certs/n$1.crt" --tls-key "$WORK/certs/n$1.key" --tls-ca "$PARLEY_CA"; }
add_etcd_user() { # add_etcd_user NAME read|readwrite PREFIX: the password is NAME-secret
    ctl role add "$1"
    ctl role grant-permission "$1" --prefix "$2" "$3"
    ctl user add "$1:$1-secret"
    ctl user grant-role "$1" "$1"
} >/dev/null
ctl_as() { ETCDCTL_USER=$1:$1-secret ctl "${@:2}"; }
