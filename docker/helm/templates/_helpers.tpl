{{- define "parley.name" -}}
{{ .Values.fullnameOverride | default (contains "parley" .Release.Name | ternary .Release.Name (print .Release.Name "-parley")) }}
{{- end }}

{{/* With --reuse-values, a release of an older chart has no generation. */}}
{{- define "parley.generation" -}}
{{ .Values.generation | default 1 | int }}
{{- end }}

{{/* A restored cluster needs another name than its predecessor, so that a node with old data cannot join it. */}}
{{- define "parley.clusterName" -}}
{{- $generation := include "parley.generation" . -}}
{{ include "parley.name" . }}.{{ .Release.Namespace }}{{ if ne $generation "1" }}.{{ $generation }}{{ end }}
{{- end }}

{{/* Selects the nodes and the pods of the hooks. */}}
{{- define "parley.releaseSelector" -}}
app.kubernetes.io/name: parley
app.kubernetes.io/instance: {{ .Values.fullnameOverride | default .Release.Name | quote }}
{{- end }}

{{- define "parley.serverSelector" -}}
{{ include "parley.releaseSelector" . }}
app.kubernetes.io/component: server
{{- end }}

{{- define "parley.labels" -}}
{{ include "parley.releaseSelector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "parley.podCount" -}}
{{ add .Values.replicas (.Values.hosts | default 0) }}
{{- end }}

{{/* Empty for the default account. With --reuse-values, the values that an older chart lacked are missing. */}}
{{- define "parley.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ .name | default (.create | default false | ternary (include "parley.name" $) "") }}{{ end }}
{{- end }}

{{/* The etcd and Consul ports, as a YAML list. */}}
{{- define "parley.apiPorts" -}}
{{- range $api, $default := dict "etcd" 2379 "consul" 8500 }}
{{- with get $.Values $api }}
{{- if .enabled }}
- {api: {{ $api }}, name: {{ $api }}, port: {{ $default }}, listen: ":{{ $default }}"}
{{- end }}
{{- range $namespace, $port := .namespaces }}
- {api: {{ $api }}, name: {{ $api }}-{{ $port }}, port: {{ $port }}, listen: "{{ $namespace }}=:{{ $port }}"}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The Secret with the cluster's secret; empty if the release has none. */}}
{{- define "parley.secretName" -}}
{{- if (.Values.secret).name }}{{ .Values.secret.name }}
{{- else if not (or .Values.allowInsecure .Values.tls.secretName .Values.auth.secretName) }}{{ include "parley.name" . }}-secret
{{- end }}
{{- end }}

{{/* Not empty if the secret is in force. With allowInsecure, the release is only moving to it. */}}
{{- define "parley.isSecured" -}}
{{ if and (include "parley.secretName" .) (not .Values.allowInsecure) }}true{{ end }}
{{- end }}

{{- define "parley.scheme" -}}
{{ if or .Values.tls.secretName (include "parley.isSecured" .) }}https{{ else }}http{{ end }}
{{- end }}

{{/* Every name under which pods reach a node. */}}
{{- define "parley.hostNames" -}}
{{- $name := include "parley.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $all := list }}
{{- range $host := list $name (print $name "-peers") (print "$(PARLEY_NAME)." $name "-peers") }}
{{- $service := print $host "." $namespace ".svc" }}
{{- $all = concat $all (list $host (print $host "." $namespace) $service (print $service "." $.Values.clusterDomain)) }}
{{- end }}
{{- join "," $all }}
{{- end }}

{{- define "parley.serviceHost" -}}
{{ include "parley.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "parley.peerDomain" -}}
{{ include "parley.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Takes a list of the root context and a pod's name. */}}
{{- define "parley.podURL" -}}
{{ include "parley.scheme" (first .) }}://{{ last . }}.{{ include "parley.peerDomain" (first .) }}:7070
{{- end }}

{{/* NAME=URL of every voter, as --cluster takes them. */}}
{{- define "parley.members" -}}
{{- range $ordinal := until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" (include "parley.name" $) $ordinal }}
{{- if $ordinal }},{{ end }}{{ $pod }}={{ include "parley.podURL" (list $ $pod) }}
{{- end }}
{{- end }}

{{- define "parley.endpoints" -}}
{{ regexReplaceAll "[^,]+=" (include "parley.members" .) "" }}
{{- end }}
