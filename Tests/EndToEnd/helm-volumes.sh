#!/usr/bin/env bash
# Namespaces survive a restore in which one pod starts late, and the manual's replacement of every volume.
# shellcheck source=helm-lib.sh
. "$(dirname "$0")/helm-lib.sh"
start_control_plane
start_pod_runner

quietly kubectl create -f - <<<'{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups},
    spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}}'
NODES=2 start 2
wait_ready
within 60 quietly get -X PUT "$(url 2)/ns/carts" --json '{"shards":3,"replicas":1}'
quietly get -X PUT "$(url 2)/ns/carts/kv/item[1-30]?timeout=10s" -d book
quietly get -X PUT "$(url 2)/kv/greeting" -d hello
quietly "$PARLEY_BIN" backup "$WORK/cluster.parley" --endpoints "$(url 2)"
install -D -m 644 "$WORK/cluster.parley" "$(volume_of backups)/cluster.parley"
end TERM 2

carts() { in_pod 0 curl -sS "http://127.0.0.1:7070/ns/carts$1" | jq -r "$2"; } # carts PATH JQ_FILTER
touch "$WORK/held/parley-2"
quietly helm install parley "$CHART" --set 'allowInsecure=true,minReadySeconds=1,restore.claimName=backups,restore.args={cluster.parley}'
check "two restored pods serve without the third" within 180 quietly via_service -f http://parley:7070/readyz
rm "$WORK/held/parley-2"
expect_cluster "the third starts late" 3
check "and restores the shard that only it has" within 60 prints 30 carts '/kv?count' .count

may_stop() { quietly in_pod "$1" parley members check-stop "parley-$1" "${@:2}"; }
same "a pod with an only replica may not be stopped" 4 "$(may_stop 0 || echo $?)"
quietly in_pod 0 parley ns set carts --replicas 3
within 120 prints ready carts '' .state
for ordinal in 0 1 2; do
    check "pod $ordinal may be stopped" may_stop $ordinal --wait 5m
    lose_volume $ordinal
    quietly kubectl wait pod/parley-$ordinal --for create --timeout 5m
    quietly kubectl wait pod/parley-$ordinal --for condition=Ready --timeout 5m
done
same "the namespace survives the replacement of every volume" 30 "$(carts '/kv?count' .count)"
