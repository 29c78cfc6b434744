#!/usr/bin/env bash
# The suites in Tests/Acceptance with etcdctl and a real Kubernetes control plane, plain and with mutual TLS.
# The leader is killed under Kubernetes' load. KUBERNETES names a directory with its programs.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
suites=$(dirname "$0")/../Acceptance
KUBERNETES=${KUBERNETES:-$(tool kubernetes)/bin}

is_down() { [ "$(status "$(url "$1")/livez")" = 000 ]; }
run_suites() { # run_suites NAME [FLAG...]; NODE in a flag is the node's name
    local i suite flags=("${@:2}")
    for i in $NODES; do start_etcd "$i" "${flags[@]//NODE/n$i}"; done
    wait_ready
    sleep 3 # the nodes publish their URLs
    check "etcdctl, $1" bash "$suites/etcdctl.sh" "$(etcd_endpoints)"
    i=$(leader)
    is_value "$i"
    PATH="$KUBERNETES:$PATH" PORT=$((PORT + 80)) DISTURB="kill -9 ${PID[$i]}" bash "$suites/kubernetes.sh" "$(etcd_endpoints)" &
    suite=$!
    check "the leader is killed" within 300 is_down "$i"
    end KILL "$i"
    sleep 3
    start_etcd "$i" "${flags[@]//NODE/n$i}"
    check "Kubernetes, $1" wait "$suite"
    end_all
    rm -rf "$WORK"/n[123]
}
run_suites plain

certs=$WORK/certs ETCD_SCHEME=https
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 --client kube >/dev/null
export ETCD_CA=$certs/ca.crt ETCD_CERT=$certs/kube.crt ETCD_KEY=$certs/kube.key
curl() { command curl --cacert "$ETCD_CA" --cert "$ETCD_CERT" --key "$ETCD_KEY" "$@"; }
run_suites "mutual TLS" --tls-cert "$certs/NODE.crt" --tls-key "$certs/NODE.key" --tls-client-ca "$certs/ca.crt"
