#!/usr/bin/env bash
# A Helm release must not shrink without a quorum, or give up its data for a pod that bootstrapped alone.
# shellcheck source=helm-lib.sh
. "$(dirname "$0")/helm-lib.sh"
start_control_plane
start_pod_runner

install_chart --set allowInsecure=true,replicas=1
quietly in_pod 0 parley put greeting hello
upgrade --set replicas=3
expect_cluster "installation" 3

touch "$WORK"/held/parley-{1,2}
quietly kubectl delete pod parley-{1,2}
within 60 prints 0/3 ready_pods
same "pending pods have no DNS name" 0 "$(grep -c 'parley-[12]\.' "$WORK/etc/hosts" || true)"
check "scaling down fails while they are pending" fails_with "pre-upgrade hooks failed" upgrade --set replicas=1
check "and its Job says why" grep -q "cannot scale down to 1" "$WORK"/logs/parley-scale-down-*
check "a rollback to one pod fails too" fails_with parley-scale-down helm rollback parley 1
same "no pod was deleted" 0/3 "$(ready_pods)"

rm "$WORK"/held/*
expect_cluster "the pods return" 3
quietly helm uninstall parley
within 120 prints 0/0 ready_pods
quietly kubectl delete pvc data-parley-0
check "an installation that ignores the remaining volumes is rejected" \
    fails_with "beside the data in data-parley-1" install_chart --set allowInsecure=true,replicas=1
# Helm cannot see that a claim is empty.
quietly kubectl create -f - <<<'{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data-parley-0},
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}'
rm "$WORK/logs/parley-0"
install_chart --set allowInsecure=true,replicas=1
check "a pod that bootstraps alone warns" grep -q "starts a new, empty cluster" "$WORK/logs/parley-0"
upgrade --set replicas=3
check "old pods reject the history of a pod that bootstrapped alone" within 60 grep -q "keeping its data" "$WORK"/logs/parley-{1,2}
for ordinal in 1 2; do
    check "pod $ordinal serves the original data" within 60 prints hello in_pod $ordinal parley get greeting
    check "and has not moved it" test ! -e "$(volume_of data-parley-$ordinal)/data.removed"
done
lose_volume 0
expect_cluster "pod 0 rejoins with a new volume" 3
