# shellcheck shell=bash
# A cluster with TLS and authentication that is restored from a backup, and then joined by n2. Sourced after lib.sh.
# shellcheck disable=SC2034 # used by lib.sh
NODES=1
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
parley() { "$PARLEY_BIN" "$@"; }
parley certs "$WORK/certs" --node n1=127.0.0.1 --node n2=127.0.0.1 >/dev/null
export CURL_CA_BUNDLE=$WORK/certs/ca.crt PARLEY_CA=$WORK/certs/ca.crt PARLEY_ENDPOINTS PARLEY_AUTH_TOKEN
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
up() { # up NODE [FLAG...]: clients then use only this node
    start "$1" --tls-cert "$WORK/certs/n$1.crt" --tls-key "$WORK/certs/n$1.key" --tls-ca "$PARLEY_CA" "${@:2}"
    within 60 is_ready "$1"
    PARLEY_ENDPOINTS=$(url "$1")
}
api() { get -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$PARLEY_ENDPOINTS$1"; }

start_original() {
    rm -rf "$WORK"/n[12]
    up 1
    PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
    parley auth enable >/dev/null
}
restore_and_join() {
    parley backup "$WORK/all.parley" >/dev/null
    end KILL 1
    rm -r "$WORK/n1"
    parley restore "$WORK/all.parley" --name n1 --data-dir "$WORK/n1" --cluster "$(cluster)" --cluster-name second >/dev/null
    up 1 --cluster-name second --join "$(url 2)"
    up 2 --cluster-name second --join "$(url 1)"
}
