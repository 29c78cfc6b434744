#!/usr/bin/env bash
# The chart's safeguards that need neither Helm's `lookup` nor its Job for authentication.
# shellcheck source=helm-lib.sh
. "$(dirname "$0")/helm-lib.sh"
start_control_plane
start_pod_runner

render() { helm template "$RELEASE" "$CHART" --set minReadySeconds=1,auth.secretName=root "$@"; }
apply() { render --no-hooks "$@" | quietly kubectl apply --server-side -f -; }

quietly kubectl create secret generic root --from-literal password=short
apply
check "a pod reports a password that it cannot set" within 120 grep -qs "password must be 8" "$WORK/logs/parley-0"
sleep 5 # two periods of the readiness probe
same "no pod is ready without authentication" 0/3 "$(ready_pods)"
quietly kubectl patch secret root -p '{"stringData": {"password": "correct-horse"}}'
quietly kubectl delete pod parley-{0,1,2}
first_status() { in_pod 0 curl -s -o /dev/null -w '%{http_code}' -X PUT http://127.0.0.1:7070/kv/early -d 1 >"$WORK/status"; }
within 120 quietly first_status
check "a pod's first response at its own address is a refusal" grep -qxE '401|503' "$WORK/status"
within 120 via_service -o "$WORK/first" http://parley:7070/kv/greeting
same "the Service's first response requires it" unauthenticated "$(jq -r .code "$WORK/first")"
quietly in_pod 0 parley put greeting hello
expect_cluster "installation" 3

quietly "$PARLEY_BIN" certs "$WORK/certs" --node 'tls=*.parley-peers.test.svc.cluster.local'
quietly kubectl create secret generic tls --from-file="$WORK"/certs/{ca.crt,tls.crt,tls.key}
# hook_ends CONDITION VALUES: runs the pre-upgrade hook as Argo CD does.
hook_ends() {
    quietly kubectl delete job parley-scale-down --ignore-not-found
    rm -f "$WORK"/logs/parley-scale-down-*
    render --set "$2" --show-only templates/hooks.yaml | kubectl create --dry-run=client -o json -f - |
        jq 'select(.metadata.name == "parley-scale-down") | .spec.backoffLimit = 0' | quietly kubectl create -f -
    quietly kubectl wait job/parley-scale-down --for "condition=$1" --timeout 40s
}
while read -r values message; do
    check "the hook rejects $values" hook_ends Failed "$values"
    check "and says why" grep -q "$message" "$WORK"/logs/parley-scale-down-*
done <<'END'
tls.secretName=tls fixed after installation
clusterDomain=example.test fixed after installation
generation=2 keep generation=1
END
check "it accepts a new generation with a restore" hook_ends Complete generation=2,restore.url=s3://a

apply --set tls.secretName=tls
check "without the hook, a pod rejects a change of TLS" within 60 grep -q "revert tls" "$WORK/logs/parley-2"
apply --set generation=2
check "and of the generation" within 60 grep -q "does not match the flags" "$WORK/logs/parley-2"
apply
expect_cluster "the earlier values repair that" 3

quietly kubectl scale statefulset parley --replicas 2
within 60 prints 2/2 ready_pods
check "the doctor reports a voter that kubectl scale has stopped" within 60 says 'parley-2 is down' in_pod 0 parley doctor
peer_failures() {
    for ordinal in 0 1; do in_pod $ordinal curl -fsS http://127.0.0.1:7070/metrics; done |
        awk '/^parley_peer_requests_failed_total.*parley-2/ { sum += $2 } END { print sum }'
}
has_more_failures() { [ "$(peer_failures)" -gt "$1" ]; }
check "and the metric of ParleyPeerFailures keeps rising" within 60 has_more_failures $(($(peer_failures) + 10))
