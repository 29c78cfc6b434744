#!/usr/bin/env bash
# The checks around the restart in a package upgrade, with TLS and authentication. package.sh runs them under systemd.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
certs=$WORK/certs
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
mkdir "$WORK/bin"
ln -s "$(realpath "$PARLEY_BIN")" "$WORK/bin/parley"
await_node() { # await_node NODE CONDITION SECONDS
    env PATH="$WORK/bin:$PATH" PARLEY_NAME="n$1" PARLEY_LISTEN=":$((PORT + $1 - 1))" PARLEY_CLUSTER="$(cluster)" \
        PARLEY_DATA_DIR="$WORK/n$1" PARLEY_TLS_CERT="$certs/n$1.crt" PARLEY_TLS_KEY="$certs/n$1.key" \
        PARLEY_TLS_CLIENT_CA="$certs/ca.crt" bash "$(dirname "$0")/../../.ci/packaging/debian/await-node" "${@:2}"
}

"$PARLEY_BIN" certs "$certs" --node=n{1,2,3}=127.0.0.1 --client root >/dev/null
for i in $NODES; do
    start "$i" --tls-cert "$certs/n$i.crt" --tls-key "$certs/n$i.key" --tls-client-ca "$certs/ca.crt"
done
for i in $NODES; do check "n$i becomes ready" await_node "$i" ready 60; done
check "a node of a healthy cluster may stop" await_node 1 stoppable 30
for step in bootstrap enable; do
    "$PARLEY_BIN" auth $step --endpoints "$(url 1)" --token-file "$WORK/token" --ca "$certs/ca.crt" \
        --client-cert "$certs/root.crt" --client-key "$certs/root.key" >/dev/null
done
for i in $NODES; do check "so may n$i with authentication" await_node "$i" stoppable 30; done
end TERM 3
check "a stopped node is not ready" exits_with 1 await_node 3 ready 1
check "and no other may stop" exits_with 4 await_node 1 stoppable 3
