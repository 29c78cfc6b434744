#!/usr/bin/env bash
# Moves a Kubernetes control plane with 2,000 objects from etcd to Parley and back. KUBERNETES names a directory with its programs.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
KUBERNETES=${KUBERNETES:-$(tool kubernetes)/bin}
export PATH=$KUBERNETES:$PATH KUBECONFIG=$WORK/kubeconfig KUBECACHEDIR=$WORK/cache PARLEY_ENDPOINTS
PARLEY_ENDPOINTS=$(endpoints) server=https://127.0.0.1:$((PORT + 80)) token=$(openssl rand -hex 16)
"$PARLEY_BIN" certs "$WORK/certs" --node api=127.0.0.1 >/dev/null
openssl genrsa -out "$WORK/accounts.key" 2048 2>/dev/null
echo "$token,admin,1,system:masters" >"$WORK/tokens.csv"
{
    kubectl config set-cluster test --server "$server" --certificate-authority "$WORK/certs/ca.crt"
    kubectl config set-credentials test --token "$token"
    kubectl config set-context test --cluster test --user test
    kubectl config use-context test
} >/dev/null

run() { "${@:2}" </dev/null >"$WORK/$1.log" 2>&1 & PID[$1]=$!; }
is_serving() { kubectl get --raw /readyz >/dev/null 2>&1; }
start_api() { # start_api ENDPOINTS
    run api kube-apiserver --etcd-servers "$1" --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port $((PORT + 80)) \
        --endpoint-reconciler-type none --service-cluster-ip-range 192.0.2.0/24 --token-auth-file "$WORK/tokens.csv" \
        --tls-cert-file "$WORK/certs/api.crt" --tls-private-key-file "$WORK/certs/api.key" --service-account-issuer "$server" \
        --service-account-key-file "$WORK/accounts.key" --service-account-signing-key-file "$WORK/accounts.key" \
        --disable-admission-plugins TaintNodesByCondition
    within 120 is_serving
}
start_controllers() {
    local flags=(--kubeconfig "$KUBECONFIG" --secure-port 0 --leader-elect=false)
    run manager kube-controller-manager "${flags[@]}" --controllers deployment,replicaset,serviceaccount
    run scheduler kube-scheduler "${flags[@]}"
}
create_objects() { # create_objects FROM TO
    jq -n "{apiVersion: \"v1\", kind: \"List\", items: [range($1; $2) |
        {apiVersion: \"v1\", kind: \"ConfigMap\", metadata: {name: \"m\(.)\"}, data: {text: (\"x\" * 500)}}]}" |
        kubectl create --validate=false -f - >/dev/null
}
objects() { kubectl get configmaps -o json | jq -c ".items[] | ${1:-.}"; }
has_pods() { [ "$(kubectl get pods --field-selector spec.nodeName=n -o name | wc -l)" = "$1" ]; }
scales_to() { kubectl scale deployment web --replicas "$1" >/dev/null && within 150 has_pods "$1"; }
follow() { : >"$WORK/follow.log"; run follow "$PARLEY_BIN" "$@" --follow; within 120 grep -q following "$WORK/follow.log"; }
cut_over() {
    local start
    end KILL api
    start=$(date +%s%3N)
    end TERM follow
    say "the cut-over took $(($(date +%s%3N) - start)) ms: $(grep copied "$WORK/follow.log")"
    [ "$STATUS" = 0 ]
}

for i in $NODES; do start_etcd "$i"; done
start_real_etcd 20
start_api "$(etcd_url 20)"
start_controllers
kubectl create --raw /api/v1/nodes -f - >/dev/null <<<'{"metadata":{"name":"n"},"status":{"capacity":{"pods":"200"}}}'
kubectl create deployment web --image example.test/none >/dev/null
create_objects 0 1500
follow import --from-etcd "$(etcd_url 20)"
create_objects 1500 2000
check "the control plane works on etcd during the copy" scales_to 10
objects >"$WORK/before"
same "it has 2,000 objects" 2000 "$(wc -l <"$WORK/before")"
check "the import completes" cut_over
end KILL etcd20

start_api "$(etcd_endpoints)"
check "the objects and their resource versions are unchanged" cmp "$WORK/before" <(objects)
head -n 1 "$WORK/before" | jq '.data.text = "new"' >"$WORK/update"
check "an object that was read from etcd can be updated" kubectl replace -f "$WORK/update"
check "but only once" fails_with Conflict kubectl replace -f "$WORK/update"
check "the controllers go on without a restart" scales_to 20

start_real_etcd 20
follow export --to-etcd "$(etcd_url 20)" --replace
kubectl delete configmap m7 >/dev/null
objects 'del(.metadata.resourceVersion)' >"$WORK/before"
check "the export completes" cut_over
for name in $NODES manager scheduler; do end KILL "$name"; done
start_api "$(etcd_url 20)"
start_controllers
check "etcd has the objects again" cmp "$WORK/before" <(objects 'del(.metadata.resourceVersion)')
check "and the control plane works on it" scales_to 30
