#!/usr/bin/env bash
# The life of a Helm release with TLS, authentication and backups, and its restore into a new release.
# shellcheck source=helm-lib.sh
. "$(dirname "$0")/helm-lib.sh"
# shellcheck source=helm-lifecycle.sh
. "$here/helm-lifecycle.sh"
start_control_plane
start_pod_runner
service=https://parley.test.svc.cluster.local:7070 certs=$WORK/certs
# shellcheck disable=SC2016 # the password must reach the cluster unexpanded
password='a "quoted" $(word) \ é'

create_certificate() {
    quietly "$PARLEY_BIN" certs "$certs" --node "$RELEASE=*.$RELEASE-peers.test.svc.cluster.local,$RELEASE.test.svc.cluster.local"
    quietly kubectl create secret generic "$RELEASE-tls" --from-file "$certs/ca.crt" \
        --from-file "tls.crt=$certs/$RELEASE.crt" --from-file "tls.key=$certs/$RELEASE.key"
}
create_certificate
printf '\xef\xbb\xbf%s\r\n' "$password" >"$WORK/password" # as saved on Windows
quietly kubectl create secret generic root --from-file "$WORK/password"
quietly kubectl create -f - <<<'{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups},
    spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}}'

install_chart --set probes.startupSeconds=30,probes.livenessSeconds=10 \
    --set tls.secretName=parley-tls,auth.secretName=root,backup.claimName=backups,backup.every=20s
check "the command line in a pod needs no options" quietly in_pod 1 parley put greeting hello
expect_cluster "installation" 3
same "no container restarted" 0 "$(restarts)"
client=(--cacert "$certs/ca.crt")
same "an anonymous client is rejected" unauthenticated "$(via_service "${client[@]}" $service/kv/greeting | jq -r .code)"
same "root has the Secret's password" hello "$(via_service "${client[@]}" -u "root:$password" $service/kv/greeting)"
same "metrics need only the CA" 1 "$(via_service "${client[@]}" $service/metrics | sed -n 's/^parley_raft_has_leader //p')"

password+=2
quietly in_pod 0 parley user set root --password <<<"$password"
lose_volume 1
expect_cluster "a pod rejoins although the Secret's password is out of date" 3
check "an upgrade fails then" fails_with parley-enable-auth upgrade
check "and its Job says why" grep -q "the password in the Secret" "$WORK"/logs/parley-enable-auth-*
quietly kubectl patch secret root -p "$(jq -n --arg password "$password" '{stringData: {$password}}')"

test_lost_volumes
test_scaling
pipes_backup() {
    # shellcheck disable=SC2016 # the pod's shell expands it
    in_pod 0 env -u PARLEY_TOKEN_FILE sh -c 'PARLEY_AUTH_TOKEN=$(parley login root <"$PASSWORD_FILE") parley backup -' |
        "$PARLEY_BIN" backup verify - | grep "namespace carts"
}
check "a pod writes a backup of all namespaces to standard output" within 60 quietly pipes_backup
test_quorum_loss
test_rolling_upgrade "${client[@]}" -u "root:$password" $service
check "no log has the password or a token" omits 'quoted|parley-[[:alnum:]]+-[[:alnum:]]{32}' cat "$WORK"/logs/*

quietly helm uninstall parley
within 120 prints 0/0 ready_pods
newest_backup() { (cd "$(volume_of backups)" && printf '%s\n' "$1"/*.parley | tail -1); }
arguments=$(newest_backup .)
for shard in carts.{0,1,2}; do arguments+=",--namespace,$shard=$(newest_backup "ns-$shard")"; done
RELEASE=parley-restored
create_certificate
install_chart --set "tls.secretName=$RELEASE-tls,auth.secretName=root,restore.claimName=backups,restore.args={$arguments}"
expect_cluster "a new release starts from scheduled backups" 3
check "with its namespaces" within 60 prints book in_pod 2 parley get --ns carts item

# The mock store listens on loopback, which the pods cannot reach.
background bucket python3 "$here/bucket.py" 9000 here-1 KEY SECRET
background forwarder socat TCP-LISTEN:9000,bind=192.0.2.1,fork TCP:127.0.0.1:9000
quietly kubectl create secret generic bucket --from-literal={AWS_ACCESS_KEY_ID=KEY,AWS_SECRET_ACCESS_KEY=SECRET} \
    --from-literal={AWS_REGION=here-1,AWS_ENDPOINT_URL=http://192.0.2.1:9000}
upgrade --set restore.claimName=,backup.url=s3://bucket/parley,backup.secretName=bucket,backup.every=20s --wait
expect_cluster "it runs on without the restore volume" 3
has_uploaded() { grep -q '\.parley$' <(get http://127.0.0.1:9000/_keys); }
check "backups reach a bucket" within 60 has_uploaded
quietly helm uninstall $RELEASE

RELEASE=parley-mutual service=https://parley-mutual.test.svc.cluster.local:7070
create_certificate
install_chart --set "tls.secretName=$RELEASE-tls"
quietly in_pod 0 parley put greeting hello
anonymous_code() { via_service "${client[@]}" $service/kv/greeting | jq -r .code; }
# The Service gets its endpoints shortly after the pods are ready.
check "without authentication, a client needs a certificate" within 60 prints certificate_needed anonymous_code
upgrade --set replicas=1
expect_cluster "and the hook has one" 1
