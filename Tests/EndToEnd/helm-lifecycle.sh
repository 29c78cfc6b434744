# shellcheck shell=bash
# The scenarios that helm-plain.sh and helm-secured.sh share. Each starts and ends with three ready pods.

# The shard may be on another node, which does not accept this pod's recovery token.
read_cart() {
    # shellcheck disable=SC2016 # the pod expands the variables
    in_pod 2 env -u PARLEY_TOKEN_FILE sh -c \
        '[ -z "$PASSWORD_FILE" ] || export PARLEY_AUTH_TOKEN=$(parley login root <"$PASSWORD_FILE"); parley get --ns carts item'
}
test_scaling() {
    local before
    before=$(pods 'map(.metadata.uid)')
    upgrade --set replicas=5
    expect_cluster "scaling up to 5" 5
    quietly in_pod 0 parley ns create carts --shards 3
    within 60 quietly in_pod 0 parley put --ns carts item book
    upgrade --set replicas=3
    expect_cluster "scaling down to 3" 3
    upgrade --set replicas=5
    expect_cluster "scaling up again, on the volumes of removed members" 5
    check "their old data is kept" test -s "$(volume_of data-parley-4)/data.removed/identity"
    lose_volume 4
    expect_cluster "a pod that joined later loses its volume" 5
    quietly helm rollback parley
    expect_cluster "a rollback scales down too" 3
    same "scaling replaced none of the first three pods" "$before" "$(pods 'map(.metadata.uid)')"
    quietly in_pod 0 parley ns set carts --replicas 1
    upgrade --set replicas=1
    expect_cluster "scaling down to less than the old quorum" 1
    upgrade --set replicas=3
    expect_cluster "scaling up from 1" 3
    check "a namespace kept its data throughout" within 60 prints book read_cart
    quietly in_pod 0 parley ns set carts --replicas 3
}
test_lost_volumes() {
    local ordinal
    for ordinal in 0 2; do
        lose_volume $ordinal
        expect_cluster "pod $ordinal loses its volume" 3
    done
}

# Needs probes.startupSeconds=30 and probes.livenessSeconds=10.
test_quorum_loss() {
    local deadline
    touch "$WORK"/held/parley-{0,1}
    quietly kubectl delete pod parley-{0,1,2}
    within 60 quietly in_pod 2 curl -f http://127.0.0.1:7070/livez
    deadline=$((SECONDS + 45))
    check "scaling down fails without a quorum" fails_with "pre-upgrade hooks failed" upgrade --set replicas=1
    check "and its Job says why" grep -q "cannot scale down to 1" "$WORK"/logs/parley-scale-down-*
    while [ $SECONDS -lt $deadline ]; do sleep 1; done
    same "no pod is ready, and none was deleted" 0/3 "$(ready_pods)"
    same "a pod without a quorum outlasts both probe limits" 0 "$(restarts)"
    background upgrade upgrade --set replicas=3,networkPolicy.enabled=false
    check "other upgrades are applied without a quorum" within 120 prints "" kubectl get networkpolicy -o name
    rm "$WORK"/held/*
    check "and complete" wait "${PID[upgrade]}"
    expect_cluster "the cluster recovers with every pod at a new address" 3
}

# The arguments are curl's options and the Service's URL.
test_rolling_upgrade() {
    background writer write_until_stopped "$@"
    upgrade --set image.tag=next --wait
    touch "$WORK/stop"
    check "every write through the Service succeeds during a rolling upgrade" wait "${PID[writer]}"
    expect_cluster "the upgraded cluster" 3
    same "every pod has the new image" '["parley:next"]' "$(pods 'map(.spec.containers[0].image) | unique')"
    local writes
    writes=$(wc -l <"$WORK/ready-counts")
    same "each of $writes increments was applied once" "$writes" "$(in_pod 0 parley get counter)"
    same "one pod was down at a time" 2 "$(sort -n "$WORK/ready-counts" | head -1 | cut -d/ -f1)"
}
write_until_stopped() {
    local count=0
    until [ -e "$WORK/stop" ]; do
        count=$((count + 1))
        via_service -f --retry 2 -X POST -H "Idempotency-Key: write-$count" "${@:1:$#-1}" "${!#}/kv/counter?op=incr" || return
        ready_pods >>"$WORK/ready-counts"
        sleep 0.1
    done
}
