#!/usr/bin/env bash
# The Helm chart's manifests against a real API server, and its errors for wrong values. No pod runs.
# SERVICE_MONITOR_CRD names the Prometheus Operator's CRD file; without it, a ServiceMonitor's fields are not validated.
# shellcheck source=helm-lib.sh
. "$(dirname "$0")/helm-lib.sh"
start_control_plane

cat >"$WORK/crd.yaml" <<'END'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: servicemonitors.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {plural: servicemonitors, kind: ServiceMonitor}
  versions:
    - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
END
quietly kubectl create -f "${SERVICE_MONITOR_CRD:-$WORK/crd.yaml}"
within 60 quietly kubectl get servicemonitors

cat >"$WORK/all.yaml" <<'END'
replicas: 9
image: {repository: registry.example/parley, tag: "1"}
imagePullSecrets: [{name: registry}]
clusterDomain: example.test
storage: {size: 1Gi, className: fast}
tls: {secretName: "123"}
auth: {secretName: "true"}
backup: {claimName: backups, keep: 100000}
restore: {claimName: old, args: ["a $(PARLEY_NAME): b.parley"]}
etcd: {enabled: true}
networkPolicy: {clients: [{namespaceSelector: {matchLabels: {team: a}}}]}
serviceMonitor: {enabled: true, labels: {release: prometheus}, clientSecretName: prometheus}
extraEnv: [{name: PARLEY_LOG_FORMAT, value: json}]
extraVolumes: [{name: audit, emptyDir: {}}]
extraVolumeMounts: [{name: audit, mountPath: /audit}]
podAnnotations: {note: "a: b"}
hookPodAnnotations: {inject: "false"}
priorityClassName: high
nodeSelector: {disk: ssd}
tolerations: [{operator: Exists}]
affinity: {podAntiAffinity: {}}
END

render() { helm template "$RELEASE" "$CHART" "$@"; }
# Unknown fields and warnings, such as those of the restricted Pod Security Standard, are errors.
is_valid() {
    render "$@" | kubectl create --dry-run=server --validate=strict --warnings-as-errors -o json -f - >"$WORK/objects.json"
}
field() { jq -rc "select(.kind == \"$1\") | $2" "$WORK/objects.json"; } # field KIND JQ_FILTER

check "helm lint" quietly helm lint --strict "$CHART"
check "the defaults are valid" is_valid
same "the default image has the program's version" "parley:$(program_version)" \
    "$(field StatefulSet '.spec.template.spec.containers[0].image')"
same "a rolling update outlasts the DNS cache" 35 "$(field StatefulSet .spec.minReadySeconds)"
check "a pod that may run as root is not" fails_with PodSecurity is_valid --set podSecurityContext.runAsNonRoot=false
check "all options together are valid" is_valid -f "$WORK/all.yaml"
same "the ServiceMonitor selects one Service, with the job name of the alert rules" "parley-peers parley" \
    "$(field Service ".metadata | select(.labels | contains($(field ServiceMonitor .spec.selector.matchLabels))) |
        .name + \" \" + .labels[\"$(field ServiceMonitor .spec.jobLabel)\"]")"
same "the NetworkPolicy admits the nodes and both hooks" "true true true" \
    "$(jq ".spec.template.metadata.labels // empty |
        contains($(field NetworkPolicy '.spec.ingress[0].from[0].podSelector.matchLabels'))" "$WORK/objects.json" | xargs)"
same "both hooks have their annotations" "false false" "$(field Job .spec.template.metadata.annotations.inject | xargs)"
same "only the pre-upgrade hook starts without the two Secrets" "parley-scale-down parley-scale-down" \
    "$(jq 'select(.spec.template.spec.volumes[]?.secret.optional) | .metadata.name' "$WORK/objects.json" | xargs)"
check "an empty list of clients is valid" is_valid --set-json 'networkPolicy.clients=[]'
same "and leaves only the rule for peers" 1 "$(field NetworkPolicy '.spec.ingress | length')"
check "one claim can serve backups and a restore" is_valid --set 'backup.claimName=a,restore.claimName=a,restore.args={b}'
same "and is one volume" 1 "$(field StatefulSet '.spec.template.spec.volumes | length')"
RELEASE=$(printf 'a%.0s' {1..44}) check "the longest release name is valid" is_valid -f "$WORK/all.yaml"
RELEASE=$(printf 'a%.0s' {1..45}) check "a longer one is rejected" fails_with "at most 51" render

while read -r values message; do
    check "$values is rejected" fails_with "$message" render --set "$values"
done <<'END'
replicas=0 replicas
replicas=three replicas
replicaCount=5 replicaCount
minReadySeconds=-1 minReadySeconds
hookPodAnnotations.inject=false hookPodAnnotations
tls.enabled=true enabled
backup.every=daily every
backup.url=/backups url
backup.url=s3://a,backup.claimName=b not both
backup.secretName=a needs backup.url
restore.claimName=a needs restore.args
restore.args={a} needs restore.claimName
serviceMonitor.enabled=true,tls.secretName=a clientSecretName
END
