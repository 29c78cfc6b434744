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
auth: {secretName: "true", kubernetes: {enabled: true, bindings: {app: {serviceAccount: "a:*", user: "1"}}}}
backup: {claimName: backups, keep: 100000}
restore: {claimName: old, args: ["a $(PARLEY_NAME): b.parley"]}
hosts: 2
etcd: {enabled: true, namespaces: {k8s: 2380}}
consul: {enabled: true, namespaces: {team: 8501}, datacenter: "1"}
dns: {enabled: true, domains: [consul, parley], publish: ["*"], clusterIP: 198.51.100.53}
zoneFrom: topologyLabel
serviceAccount: {create: true, annotations: {role: backup}}
podLabels: {team: "1"}
topologySpreadConstraints: [{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}]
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
pod() { field StatefulSet ".spec.template.spec | $1"; }
same "the nodes listen on all ports" ":7070 :2379,k8s=:2380 :8500,team=:8501 :8600" \
    "$(pod '.containers[0].env[] | select(.name | startswith("PARLEY_LISTEN")) | .value' | xargs)"
same "each port has a Service" "$(pod '.containers[0].ports[].name' | sort -u)" "$(field Service '.spec.ports[].targetPort' | sort -u)"
same "and admits clients" "[2379,2380,7070,8500,8501,8600,8600]" "$(field NetworkPolicy '[.spec.ingress[1].ports[].port] | sort')"
same "DNS stays reachable without a quorum" true "$(field Service 'select(.metadata.name == "parley-dns").spec.publishNotReadyAddresses')"
same "hosts are pods, but no founders" "11 9" \
    "$(field StatefulSet .spec.replicas) $(field ConfigMap '.data.PARLEY_CLUSTER // empty | split(",") | length')"
same "the spread selects the nodes" "$(field StatefulSet .spec.selector)" "$(pod '.topologySpreadConstraints[0].labelSelector')"
same "the nodes use the new account" "parley parley" "$(field ServiceAccount .metadata.name) $(pod .serviceAccountName)"
same "the pre-upgrade hook does not need it" "parley null" "$(field Job .spec.template.spec.serviceAccountName | xargs)"
same "all pods have the labels" "1 1 1" "$(jq '.spec.template.metadata.labels.team // empty' "$WORK/objects.json" | xargs)"
digest=sha256:$(printf '0%.0s' {1..64})
check "a digest, an existing account and zones by machine are valid" \
    is_valid --set "image.digest=$digest,serviceAccount.name=own,zoneFrom=nodeName"
same "and apply" "parley@$digest own spec.nodeName" "$(pod '.containers[0].image, .serviceAccountName,
    (.containers[0].env[] | select(.name == "PARLEY_ZONE").valueFrom.fieldRef.fieldPath)' | xargs)"
check "the values of an older release are enough" \
    is_valid --set hosts=null,consul=null,dns=null,serviceAccount=null,podLabels=null,image.digest=null,fullnameOverride=null \
    --set secret=null,allowInsecure=null,generation=null,backup.recipients=null,restore.url=null,restore.at=null,restore.identitySecretName=null

mkdir -p "$WORK/parent/charts"
cp -r "$CHART" "$WORK/parent/charts/parley"
cat >"$WORK/parent/Chart.yaml" <<'END'
apiVersion: v2
name: parent
version: 1.0.0
dependencies:
  - {name: parley, version: "*", condition: parley.enabled}
  - {name: parley, version: "*", alias: locks}
END
CHART=$WORK/parent RELEASE=shop check "a parent chart can include it twice" \
    is_valid --set global.team=a,parley.enabled=true,locks.fullnameOverride=locks
same "as two clusters" "locks shop" "$(field StatefulSet '.spec.selector.matchLabels["app.kubernetes.io/instance"]' | sort | xargs)"

check "an empty list of clients is valid" is_valid --set-json 'networkPolicy.clients=[]'
same "and leaves only the rule for peers" 1 "$(field NetworkPolicy '.spec.ingress | length')"
check "one claim can serve backups and a restore" is_valid --set 'backup.claimName=a,restore.claimName=a,restore.args={b}'
same "and is one volume" 1 "$(field StatefulSet '.spec.template.spec.volumes | map(select(.persistentVolumeClaim)) | length')"
recipient=age1$(printf 'q%.0s' {1..58})
check "recipients need a destination" fails_with "needs backup.url" render --set "backup.recipients={$recipient}"
bucket=(--set "allowInsecure=true,generation=2,backup.url=s3://a,backup.secretName=writer,backup.recipients={$recipient,$recipient}")
variable() { pod "$1.env[] | select(.name == \"$2\").value"; } # variable CONTAINER NAME
check "a restore from a bucket is valid" \
    is_valid "${bucket[@]}" --set restore.url=s3://a,restore.secretName=reader,restore.identitySecretName=key
same "the restore and the node have the same new cluster name" "parley.test.2 parley.test.2" \
    "$(variable '(.initContainers + .containers)[]' PARLEY_CLUSTER_NAME | xargs)"
same "only the restore has the private key and the right to read" "reader data restore-token identity writer data" \
    "$(pod '(.initContainers + .containers)[] | (.envFrom[].secretRef.name // empty), .volumeMounts[].name' | xargs)"
same "the node has the recipients" "$recipient,$recipient" "$(variable '.containers[0]' PARLEY_BACKUP_RECIPIENT)"
check "the release is valid without restore.url" is_valid "${bucket[@]}" --set restore.identitySecretName=key
same "and keeps its cluster name, but not the key" "parley.test.2 null null" \
    "$(variable '.containers[0]' PARLEY_CLUSTER_NAME) $(pod '.initContainers, .volumes' | xargs)"
RELEASE=$(printf 'a%.0s' {1..44}) check "the longest release name is valid" is_valid -f "$WORK/all.yaml"
RELEASE=$(printf 'a%.0s' {1..45}) check "a longer one is rejected" fails_with "at most 51" render

while read -r values message; do
    check "$values is rejected" fails_with "$message" render --set "$values"
done <<'END'
replicas=0 replicas
replicas=three replicas
hosts=-1 hosts
image.digest=latest digest
zoneFrom=rack zoneFrom
etcd.namespaces.K8S=2380 K8S
etcd.namespaces.a=80 minimum
etcd.namespaces.a=7070 used twice
etcd.namespaces.a=8500,consul.enabled=true used twice
consul.datacenter=DC datacenter
podLabels.app\.kubernetes\.io/name=a must not set
serviceAccount.annotations.a=b needs serviceAccount.create
replicaCount=5 replicaCount
minReadySeconds=-1 minReadySeconds
hookPodAnnotations.inject=false hookPodAnnotations
tls.enabled=true enabled
auth.kubernetes.enabled=true,allowInsecure=true needs auth.secretName
secret.name=a,tls.secretName=b not both
serviceMonitor.enabled=true caSecretName
auth.kubernetes.bindings.a.serviceAccount=a:b,auth.kubernetes.bindings.a.user=a needs auth.kubernetes.enabled
auth.kubernetes.bindings.a.serviceAccount=a,auth.kubernetes.bindings.a.user=a serviceAccount
backup.every=daily every
backup.url=/backups url
backup.url=s3://a,backup.claimName=b not both
backup.secretName=a needs backup.url
backup.every=5m need backup.url
backup.keep=3 need backup.url
restore.claimName=a needs restore.args
restore.args={a} needs restore.claimName
restore.url=s3://a higher generation
restore.url=s3://a,generation=2,restore.claimName=b,restore.args={c} not both
restore.url=s3://a,generation=2,restore.at=yesterday pattern
restore.claimName=a,restore.args={b},restore.at=2026-11-22T10:00:00Z needs restore.url
generation=0 generation
backup.url=s3://a,backup.recipients={AGE-SECRET-KEY-1} recipients
serviceMonitor.enabled=true,tls.secretName=a clientSecretName
END
