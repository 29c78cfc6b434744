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
    if [ -z "${ETCD:-}" ]; then
        # The package is only unpacked, because installing it would start a service.
        (cd "$WORK" && apt-get -qq download etcd-server 2>/dev/null && dpkg -x etcd-server_*.deb oracle)
        ETCD=$WORK/oracle/usr/bin/etcd
    fi
    "$ETCD" --data-dir "$WORK/etcd$1" --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
        --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" "${@:2}" </dev/null >>"$WORK/etcd$1.log" 2>&1 &
    # shellcheck disable=SC2034 # lib.sh ends these processes
    PID["etcd$1"]=$!
    within 30 is_etcd_healthy "$client"
}
is_etcd_healthy() { [ "$(status "$1/health")" = 200 ]; }
