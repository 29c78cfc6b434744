#!/usr/bin/env bash
# A new cluster with TLS stops cleanly while its nodes exchange their secret, and can be bootstrapped at once.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/../lib.sh"
certs=$WORK/certs
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 >/dev/null
start_new() {
    local i
    rm -rf "$WORK"/n[123]*
    for i in $NODES; do start "$i" --tls-cert "$certs/n$i.crt" --tls-key "$certs/n$i.key" --tls-ca "$certs/ca.crt"; done
    for i in $NODES; do
        for _ in $(seq 3000); do ! grep -qs listening "$WORK/n$i.log" || break; sleep 0.005; done
    done
}

codes=
for round in $(seq 0 9); do
    start_new
    sleep "0.0$round"
    kill -TERM "${PID[@]}"
    for i in $NODES; do end 0 "$i" && codes+=$STATUS$'\n'; done
done
same "every node exits with 0" 0 "$(sort -u <<<"$codes" | xargs)"
start_new
check "a bootstrap waits for the cluster" \
    "$PARLEY_BIN" auth bootstrap --token-file "$WORK/token" --endpoints "$(url 1)" --ca "$certs/ca.crt" --timeout 30s
