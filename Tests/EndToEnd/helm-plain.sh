#!/usr/bin/env bash
# The life of a Helm release without TLS.
# shellcheck source=helm-lib.sh
. "$(dirname "$0")/helm-lib.sh"
# shellcheck source=helm-lifecycle.sh
. "$here/helm-lifecycle.sh"
start_control_plane
start_pod_runner
service=http://parley.test.svc.cluster.local

install_chart --set allowInsecure=true,probes.startupSeconds=30,probes.livenessSeconds=10,etcd.enabled=true
check "the command line in a pod finds its node" quietly in_pod 1 parley put greeting hello
expect_cluster "installation" 3
same "no container restarted" 0 "$(restarts)"
same "the etcd API is served" true "$(via_service $service:2379/health | jq -r .health)"

evict() {
    jq -n --arg name "$1" '{apiVersion: "policy/v1", kind: "Eviction", metadata: {name: $name}}' |
        kubectl create --raw "/api/v1/namespaces/test/pods/$1/eviction" -f -
}
touch "$WORK/held/parley-1"
check "one pod can be evicted" within 60 quietly evict parley-1
check "a second one cannot" fails_with "disruption budget" evict parley-2
rm "$WORK/held/parley-1"
expect_cluster "the evicted pod returns" 3

test_lost_volumes
test_scaling
test_quorum_loss
test_rolling_upgrade $service:7070

upgrade --set-json 'extraEnv=[{"name":"PARLEY_LOG_FORMAT","value":"wrong"}]'
check "a wrong option is named in the pod's log" within 60 grep -q PARLEY_LOG_FORMAT "$WORK/logs/parley-2"
same "and stops the rolling update" 2/3 "$(ready_pods)"
upgrade --set-json 'extraEnv=[]' --wait
expect_cluster "the next upgrade repairs it" 3

quietly kubectl scale statefulset parley --replicas 0
within 120 prints 0/0 ready_pods
quietly kubectl scale statefulset parley --replicas 3
expect_cluster "kubectl scale to 0 and back loses nothing" 3

check "TLS cannot be turned on later" fails_with "fixed after installation" upgrade --set tls.secretName=tls
quietly helm uninstall parley
within 120 prints 0/0 ready_pods
install_chart --set allowInsecure=true
expect_cluster "a reinstalled release finds its data" 3
quietly helm uninstall parley

RELEASE=parley-single service=http://parley-single
install_chart --set allowInsecure=true,replicas=1
quietly in_pod 0 parley put greeting hello
quietly kubectl create secret generic root --from-literal password=correct-horse
upgrade --set auth.secretName=root --wait
same "an upgrade enables authentication" unauthenticated "$(via_service $service:7070/kv/greeting | jq -r .code)"
upgrade --set replicas=3
expect_cluster "a release that began with one pod grows" 3
lose_volume 0
expect_cluster "its first pod loses its volume" 3
quietly in_pod 0 parley auth disable
upgrade --set auth.secretName= --wait
expect_cluster "authentication is turned off again" 3

touch "$WORK/held/$RELEASE"-{0,1}
lose_volume 0
lose_volume 1
rm "$WORK"/held/*
for ordinal in 0 1; do within 60 quietly in_pod $ordinal curl -f http://127.0.0.1:7070/livez; done
check "a majority with empty volumes starts no new cluster" fails_with no_ in_pod 0 parley put greeting new --timeout 20s
same "and the last volume keeps its data" hello "$(in_pod 2 parley get greeting --consistency stale)"
