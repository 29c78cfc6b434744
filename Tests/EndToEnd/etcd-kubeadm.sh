#!/usr/bin/env bash
# kubeadm's preflight check accepts Parley as an external etcd. KUBERNETES names a directory with kubeadm.
here=$(dirname "$0")
# The private network cannot download them.
KUBERNETES=${KUBERNETES:-$(bash "$here/../../.ci/tool" kubernetes)/bin} || exit
ETCD=${ETCD:-$(bash "$here/../../.ci/tool" etcd)/usr/bin/etcd} || exit
export KUBERNETES ETCD
# shellcheck source=regressions/namespace.sh
. "$here/regressions/namespace.sh"
# shellcheck source=etcd-lib.sh
. "$here/etcd-lib.sh"

# kubeadm also inspects services, kernel modules and the container runtime. In this sandbox it has no capabilities,
# finds none of the machine's programs or sockets, and writes only to memory.
kubeadm() {
    timeout 120 bwrap --unshare-{pid,ipc,uts} --hostname localhost --die-with-parent --cap-drop ALL --clearenv \
        --ro-bind /lib /lib --ro-bind-try /lib64 /lib64 --ro-bind /etc/hosts /etc/hosts --dev /dev --tmpfs /tmp \
        --ro-bind "$KUBERNETES/kubeadm" /kubeadm --ro-bind "$WORK/config" /config /kubeadm "$@"
}

# preflight ENDPOINTS [FIELDS]: the sandbox fails the checks of the machine, so all failures become warnings.
preflight() {
    cat >"$WORK/config/kubeadm.yaml" <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 192.0.2.1}
nodeRegistration: {criSocket: "unix:///tmp/absent.sock", imagePullPolicy: Never}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version -o short | grep -oE '^v[0-9.]+')
etcd: {external: {endpoints: [$1], ${2:-}}}
END
    kubeadm init phase preflight --config /config/kubeadm.yaml --dry-run --ignore-preflight-errors all 2>&1 |
        tee -a "$WORK/n-kubeadm.log"
}

mkdir "$WORK/config"
start_real_etcd 5
check "kubeadm rejects etcd 3.4" says 'ExternalEtcdVersion.*3\.4\.' preflight "$(etcd_url 5)"

for i in $NODES; do start_etcd "$i"; done
wait_ready
check "it accepts Parley" omits ExternalEtcd preflight "$(etcd_endpoints)"
end_all

NODES=4
ETCD_SCHEME=https
certs=$WORK/config
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
curl() { command curl --cacert "$certs/ca.crt" --cert "$certs/kube.crt" --key "$certs/kube.key" "$@"; }
"$PARLEY_BIN" certs "$certs" --node n4=127.0.0.1 --client kube >/dev/null
start_etcd 4 --tls-cert "$certs/n4.crt" --tls-key "$certs/n4.key" --tls-client-ca "$certs/ca.crt"
wait_ready
check "also with mutual TLS" omits ExternalEtcd \
    preflight "$(etcd_endpoints)" "caFile: /config/ca.crt, certFile: /config/kube.crt, keyFile: /config/kube.key"
