# shellcheck shell=bash
# A Kubernetes control plane for the tests of docker/helm, in a private network. Sourced in place of lib.sh.
# The API server and the controllers are real, and pod_runner.py runs the pods. KUBERNETES names a directory with helm,
# kubectl, kube-apiserver and kube-controller-manager; without it, micromamba installs them.
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
CHART=$here/../../docker/helm
KUBERNETES=${KUBERNETES:-$(bash "$here/../../.ci/tool" kubernetes)/bin} || exit
export KUBERNETES
# shellcheck source=regressions/namespace.sh
. "$here/regressions/namespace.sh"
# shellcheck source=etcd-lib.sh
. "$here/etcd-lib.sh"
export PATH=$KUBERNETES:$PATH HOME=$WORK KUBECONFIG=$WORK/kubeconfig no_proxy='*' NO_PROXY='*'
RELEASE=parley

# shellcheck disable=SC2034 # lib.sh ends the processes in PID
background() { "${@:2}" </dev/null >>"$WORK/$1.log" 2>&1 & PID[$1]=$!; } # background NAME COMMAND...
quietly() { "$@" >>"$WORK/commands.log" 2>&1; }
prints() { # prints TEXT COMMAND...
    local output
    output=$("${@:2}" 2>>"$WORK/commands.log") && [ "$output" = "$1" ]
}
program_version() { "$PARLEY_BIN" --version | grep -oE '[0-9]+\.[0-9]+\.[0-9]+' | head -1; }

start_control_plane() {
    local token key=$WORK/apiserver.key certificate=$WORK/apiserver.crt
    token=$(openssl rand -hex 16)
    echo "$token,admin,1,system:masters" >"$WORK/tokens.csv"
    quietly openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=apiserver -addext subjectAltName=IP:127.0.0.1,IP:192.0.2.1 \
        -keyout "$key" -out "$certificate"
    NODES=1 start 1 --listen-etcd 127.0.0.1:2379
    wait_ready
    background apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 0.0.0.0 \
        --advertise-address 127.0.0.1 --endpoint-reconciler-type none --service-cluster-ip-range 198.51.100.0/24 \
        --tls-cert-file "$certificate" --tls-private-key-file "$key" --token-auth-file "$WORK/tokens.csv" \
        --authorization-mode RBAC --service-account-issuer https://127.0.0.1:6443 \
        --service-account-jwks-uri https://192.0.2.1:6443/openid/v1/jwks \
        --service-account-key-file "$key" --service-account-signing-key-file "$key"
    quietly kubectl config set-cluster test --server https://127.0.0.1:6443 --certificate-authority "$certificate"
    quietly kubectl config set-credentials test --token "$token"
    quietly kubectl config set-context test --cluster test --user test --namespace test
    quietly kubectl config use-context test
    within 180 quietly kubectl get --raw /readyz
    background controllers kube-controller-manager --kubeconfig "$KUBECONFIG" --secure-port 0 --leader-elect=false \
        --root-ca-file "$certificate" \
        --controllers statefulset,job,endpointslice,disruption,garbagecollector,serviceaccount,pvc-protection,root-ca-cert-publisher
    quietly kubectl create namespace test
    quietly kubectl label namespace test pod-security.kubernetes.io/enforce=restricted
    within 120 quietly kubectl get serviceaccount default
}

start_pod_runner() {
    mount -t tmpfs none /run
    ip link add pods type bridge
    ip address add 192.0.2.1/24 dev pods
    ip link set pods up
    install -D "$PARLEY_BIN" "$WORK/images/next/parley"
    ln -s next "$WORK/images/$(program_version)"
    quietly kubectl create -f - <<<'{apiVersion: v1, kind: Node, metadata: {name: local}}'
    background proxy kubectl proxy --port 8001
    within 60 quietly get http://127.0.0.1:8001/readyz
    background runner python3 "$here/pod_runner.py" http://127.0.0.1:8001 "$WORK" "$CHART/../Dockerfile"
}

install_chart() { helm install "$RELEASE" "$CHART" --set minReadySeconds=1 --wait --timeout 5m "$@" >/dev/null; }
upgrade() { helm upgrade "$RELEASE" "$CHART" --reuse-values --timeout 5m "$@" >/dev/null; }
in_pod() { sh "$WORK/exec/$RELEASE-$1" "${@:2}"; } # in_pod ORDINAL COMMAND...
pods() { # pods JQ_FILTER
    get "http://127.0.0.1:8001/api/v1/pods?labelSelector=app.kubernetes.io/component=server,app.kubernetes.io/instance=$RELEASE" |
        jq -rc ".items | $1"
}
ready_pods() { pods '"\(map(select(.status.containerStatuses[0].ready and (.metadata.deletionTimestamp | not))) | length)/\(length)"'; }
restarts() { pods 'map(.status.containerStatuses[0].restartCount) | add'; }
voters() { in_pod 0 parley members --json | jq -r '.items | "\(map(select(.role == "voter")) | length)/\(length)"'; }
volume_of() { echo "$WORK/volumes/$(kubectl get pvc "$1" -o 'jsonpath={.metadata.uid}')"; }

# expect_cluster NAME SIZE: there are exactly so many ready pods and voters, and each pod has the key `greeting`.
expect_cluster() { check "$1" within 120 is_cluster "$2"; }
is_cluster() {
    local ordinal
    prints "$1/$1" ready_pods && prints "$1/$1" voters || return
    for ((ordinal = 0; ordinal < $1; ordinal++)); do prints hello in_pod "$ordinal" parley get greeting || return; done
}

lose_volume() { # lose_volume ORDINAL
    local old
    old=$(volume_of "data-$RELEASE-$1")
    quietly kubectl delete --timeout 2m "pvc/data-$RELEASE-$1" "pod/$RELEASE-$1"
    rm -r "$old"
}

# Runs curl outside the pods, connected to one of the Service's ready endpoints.
via_service() {
    local address
    address=$(awk -v name="$RELEASE.test.svc.cluster.local" '$2 == name { print $1 }' "$WORK/etc/hosts" | shuf -n 1)
    [ -n "$address" ] && curl -sS -m 15 --connect-to "::$address:" "$@"
}
