{{- /* Rules that values.schema.json cannot express with a clear message. */}}
{{- $name := include "parley.name" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,50}$" $name) }}
{{- fail (printf "choose another release name or fullnameOverride: %q must start with a letter, and have no dots and at most 51 characters" $name) }}
{{- end }}
{{- if and .Values.backup.url .Values.backup.claimName }}
{{- fail "set either backup.url or backup.claimName, not both" }}
{{- end }}
{{- if and .Values.backup.secretName (not .Values.backup.url) }}
{{- fail "backup.secretName needs backup.url" }}
{{- end }}
{{- if and .Values.backup.recipients (not (or .Values.backup.url .Values.backup.claimName)) }}
{{- fail "backup.recipients needs backup.url or backup.claimName" }}
{{- end }}
{{- if and (or (ne (toString .Values.backup.every) "1h") (ne (toString .Values.backup.keep) "24")) (not (or .Values.backup.url .Values.backup.claimName)) }}
{{- fail "backup.every and backup.keep need backup.url or backup.claimName" }}
{{- end }}
{{- if and (.Values.auth.kubernetes).enabled (not (or .Values.auth.secretName (include "parley.isSecured" .))) }}
{{- fail "auth.kubernetes.enabled needs auth.secretName, if allowInsecure or tls.secretName is set" }}
{{- end }}
{{- if and (.Values.secret).name .Values.tls.secretName }}
{{- fail "set either secret.name or tls.secretName, not both" }}
{{- end }}
{{- if and .Values.serviceMonitor.enabled (include "parley.isSecured" .) (not .Values.serviceMonitor.caSecretName) }}
{{- fail "Prometheus needs the cluster's CA: put the output of `parley ca` in the key ca.crt of a Secret, and set serviceMonitor.caSecretName" }}
{{- end }}
{{- if and (.Values.auth.kubernetes).bindings (not (.Values.auth.kubernetes).enabled) }}
{{- fail "auth.kubernetes.bindings needs auth.kubernetes.enabled" }}
{{- end }}
{{- $generation := include "parley.generation" . | int }}
{{- $restores := or .Values.restore.url .Values.restore.claimName }}
{{- if and .Values.restore.url .Values.restore.claimName }}
{{- fail "set either restore.url or restore.claimName, not both" }}
{{- end }}
{{- if and .Values.restore.url (eq $generation 1) }}
{{- fail "restore.url needs a higher generation than the lost cluster had: set generation=2 for the first restore" }}
{{- end }}
{{- if and .Values.restore.claimName (ne (.Values.restore.at | default "latest") "latest") }}
{{- fail "restore.at needs restore.url; with restore.claimName, put --at in restore.args" }}
{{- end }}
{{- if and .Values.restore.claimName (not .Values.restore.args) }}
{{- fail "restore.claimName needs restore.args" }}
{{- end }}
{{- if and .Release.IsInstall .Values.restore.args (not $restores) }}
{{- fail "restore.args needs restore.claimName or restore.url" }}
{{- end }}
{{- if and .Values.serviceMonitor.enabled .Values.tls.secretName }}
{{- if not (or .Values.auth.secretName .Values.serviceMonitor.clientSecretName) }}
{{- fail "with TLS but without authentication, Prometheus needs a certificate: set serviceMonitor.clientSecretName" }}
{{- end }}
{{- end }}
{{- $ports := (.Values.dns).enabled | default false | ternary (list 7070 8600) (list 7070) }}
{{- range include "parley.apiPorts" $ | fromYamlArray }}
{{- if has (int .port) $ports }}
{{- fail (printf "port %v is used twice: check etcd.namespaces and consul.namespaces" .port) }}
{{- end }}
{{- $ports = append $ports (int .port) }}
{{- end }}
{{- range $label, $_ := include "parley.serverSelector" . | fromYaml }}
{{- if hasKey ($.Values.podLabels | default dict) $label }}
{{- fail (printf "podLabels must not set %s, by which the chart selects its pods" $label) }}
{{- end }}
{{- end }}
{{- if and (.Values.serviceAccount).annotations (not (.Values.serviceAccount).create) }}
{{- fail "serviceAccount.annotations needs serviceAccount.create" }}
{{- end }}
{{- if and .Release.IsInstall (not $restores) }}
{{- $maxReplicas := 9 }}
{{- range $ordinal := until $maxReplicas }}
{{- $claim := printf "data-%s-%d" $name $ordinal }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- if lt $ordinal (int $.Values.replicas) }}{{ break }}{{ end }}
{{- fail (printf "this would start an empty cluster beside the data in %s: install with the earlier replicas, or delete the old claims" $claim) }}
{{- end }}
{{- end }}
{{- end }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (print $name "-members") }}
{{- $old := splitList "," .data.PARLEY_JOIN | first }}
{{- $new := include "parley.podURL" (list $ (print $name "-0")) }}
{{- $secures := and (include "parley.isSecured" $) (eq (replace "http://" "https://" $old) $new) (ne $old $new) }}
{{- if and $secures (ne (.data.HAS_SECRET | default "") "true") }}
{{- fail "this release has no TLS: set allowInsecure=true to keep it open. To secure it afterwards, see `Secure an open release` on the manual's page Kubernetes" }}
{{- end }}
{{- if and $secures (not ($.Values.secret).name) }}
{{- fail "keep secret.name: the pods already have that secret" }}
{{- end }}
{{- if and (ne $old $new) (not $secures) }}
{{- fail (printf "TLS and clusterDomain are fixed after installation: the member at %s cannot move to %s" $old $new) }}
{{- end }}
{{- $installed := .data.GENERATION | default 1 | int }}
{{- if and (ne $generation $installed) (not $restores) }}
{{- fail (printf "generation changes only with a restore: keep generation=%d" $installed) }}
{{- end }}
{{- end }}
