#!/usr/bin/env bash
# A lost site is restored from its encrypted bucket under the same release name, with manifests from `helm template`.
# shellcheck source=helm-lib.sh
. "$(dirname "$0")/helm-lib.sh"
start_control_plane
start_pod_runner

# The mock store listens on loopback, which the pods cannot reach.
background bucket python3 "$here/bucket.py" 9000 here-1 KEY SECRET
background forwarder socat TCP-LISTEN:9000,bind=192.0.2.1,fork TCP:127.0.0.1:9000
quietly kubectl create secret generic bucket --from-literal={AWS_ACCESS_KEY_ID=KEY,AWS_SECRET_ACCESS_KEY=SECRET} \
    --from-literal={AWS_REGION=here-1,AWS_ENDPOINT_URL=http://192.0.2.1:9000}
quietly age-keygen -o "$WORK/identity"
quietly kubectl create secret generic backup-key --from-file "$WORK/identity"
values=allowInsecure=true,minReadySeconds=1,backup.url=s3://bucket/parley,backup.secretName=bucket,backup.every=1m
values+=",backup.recipients={$(age-keygen -y "$WORK/identity")}"
restore=restore.url=s3://bucket/parley,restore.identitySecretName=backup-key

apply() { helm template "$RELEASE" "$CHART" --no-hooks --set "$values,$1" | quietly kubectl apply --server-side -f -; }
cluster_field() { in_pod 0 curl -fsS http://127.0.0.1:7070/cluster | jq -r "$1"; }
has_backups() { # has_backups DIRECTORY HISTORY
    grep -q "^parley/$1[^/]*\.$2\..*\.parley$" <(get http://127.0.0.1:9000/_keys)
}
item_count() { in_pod 0 curl -fsS 'http://127.0.0.1:7070/ns/carts/kv?count' | jq .count; }
restores_of() { grep -c "is ready for parley serve" "$WORK/logs/parley-$1"; }
lose_site() {
    quietly kubectl delete --timeout 2m statefulset/parley --cascade=foreground
    quietly kubectl delete --timeout 2m pvc --all
}

apply generation=1
within 120 prints 3/3 ready_pods
quietly in_pod 0 parley put greeting hello
# Each shard has one replica, so each pod must restore its own.
quietly in_pod 0 parley ns create carts --shards 3 --replicas 1
quietly in_pod 0 curl -fsS -X PUT 'http://127.0.0.1:7070/ns/carts/kv/item[1-30]?timeout=10s' -d book
within 60 has_backups '' "$(cluster_field .history)"
lose_site
object=$(get http://127.0.0.1:9000/_keys | grep '\.parley$' | tail -1)
check "the backups are encrypted" grep -qa '^age-encryption.org/v1' <(get "http://127.0.0.1:9000/_object/$object")

touch "$WORK/held/parley-2"
apply "generation=2,$restore"
check "two restored pods serve under the old name" within 180 prints hello in_pod 0 parley get greeting
same "and have recorded that" "2 2 2" "$(kubectl get configmap parley-restore -o 'jsonpath={.data.GENERATION} {.data.POD_0} {.data.POD_1}')"
history=$(cluster_field .history)
check "and back up to the same bucket" within 90 has_backups '' "$history"
rm "$WORK/held/parley-2"
expect_cluster "the third pod starts late" 3
check "and restores the same state" within 60 prints 30 item_count
check "the node cannot read the private key" exits_with 1 in_pod 0 test -e /run/parley/identity/identity

quietly in_pod 0 parley ns set carts --replicas 3
is_placed() { in_pod 0 curl -fsS http://127.0.0.1:7070/ns/carts | json_holds '.state == "ready"'; }
within 120 is_placed
quietly in_pod 0 parley put later kept
quietly kubectl delete --timeout 2m pod/parley-1
expect_cluster "a pod restarts" 3
lose_volume 2
expect_cluster "a pod loses its volume" 3

# The only running peer has been restarted, and has no quorum.
touch "$WORK/held/parley-1"
quietly kubectl delete --timeout 2m pod/parley-0 pod/parley-1
within 120 quietly in_pod 0 curl -fsS http://127.0.0.1:7070/livez
# Pod 0 may have had a quorum with the old pod 2, and then stays ready for another second.
touch "$WORK/held/parley-2"
lose_volume 2
within 60 prints 503 in_pod 0 curl -s -o /dev/null -w '%{http_code}' http://127.0.0.1:7070/readyz
rm "$WORK/held/parley-2"
check "a pod that loses its volume during an outage waits" within 120 grep -q "has already started" "$WORK/logs/parley-2"
rm "$WORK/held/parley-1"
expect_cluster "and rejoins afterwards" 3

touch "$WORK"/held/parley-{0,1}
quietly kubectl delete --timeout 2m pod/parley-0 pod/parley-1
lose_volume 2
check "it also waits while all others are down" within 120 grep -q "has already been restored" "$WORK/logs/parley-2"
rm "$WORK"/held/parley-{0,1}
expect_cluster "and rejoins when they return" 3
same "no pod has restored twice" "1 1 1" "$(restores_of 0) $(restores_of 1) $(restores_of 2)"

apply generation=1
quietly kubectl rollout status statefulset/parley --timeout 5m
expect_cluster "the cluster runs on without the restore values, and with a forgotten generation" 3
lose_volume 2
expect_cluster "also after the loss of a volume" 3
same "with the same name, history and later writes" "parley.test.2 $history kept" \
    "$(cluster_field '.name + " " + .history') $(in_pod 2 parley get later)"

lose_site
quietly kubectl delete configmap,service,poddisruptionbudget,networkpolicy,role,rolebinding -l app.kubernetes.io/instance=parley
install_chart --set "$values,generation=3,$restore"
expect_cluster "helm install restores the site a second time" 3
same "from the second cluster's backups" "kept 30" "$(in_pod 1 parley get later) $(item_count)"
check "an upgrade cannot drop the generation" fails_with "keep generation=3" upgrade --set restore.url=,generation=1
