{{/* The options of a node, which `parley restore` must share with `parley serve`. */}}
{{- define "parley.nodeEnv" -}}
{{- $url := include "parley.podURL" (list . "$(PARLEY_NAME)") -}}
- name: PARLEY_NAME
  valueFrom:
    fieldRef: {fieldPath: metadata.name}
- {name: PARLEY_CLUSTER_NAME, value: {{ include "parley.clusterName" . }}}
{{- /* The ConfigMap may already have the generation of the next pod template. */}}
- {name: GENERATION, value: {{ include "parley.generation" . | quote }}}
- {name: PARLEY_LISTEN, value: ":7070"}
- {name: PARLEY_ORCHESTRATED, value: "true"}
- {name: PARLEY_ADVERTISE, value: {{ quote $url }}}
{{- include "parley.clientEnv" . | nindent 0 }}
{{- if .Values.allowInsecure }}
- {name: PARLEY_ALLOW_INSECURE, value: "true"}
{{- end }}
{{- if or .Values.allowInsecure (include "parley.secretName" .) }}
- {name: HOST_NAMES, value: {{ include "parley.hostNames" . | quote }}}
{{- end }}
{{- if include "parley.isSecured" . }}
- {name: PARLEY_ENDPOINTS, value: "https://127.0.0.1:7070"}
{{- end }}
{{- if .Values.tls.secretName }}
- {name: PARLEY_ENDPOINTS, value: {{ quote $url }}}
- {name: PARLEY_TLS_CERT, value: /run/parley/tls/tls.crt}
- {name: PARLEY_TLS_KEY, value: /run/parley/tls/tls.key}
- {name: PARLEY_TLS_CLIENT_CA, value: /run/parley/tls/ca.crt}
- {name: PARLEY_TLS_PEER_NAME, value: "*.{{ include "parley.peerDomain" . }}"}
{{- end }}
{{- if .Values.auth.secretName }}
- {name: PARLEY_TOKEN_FILE, value: /var/lib/parley/data/recovery-token}
- {name: PARLEY_ROOT_PASSWORD_FILE, value: /run/parley/auth/password}
{{- end }}
{{- if (.Values.auth.kubernetes).enabled }}
- {name: PARLEY_ISSUER_TOKEN_FILE, value: {{ print .Values.auth.kubernetes.url "=/run/parley/kubernetes/token" | quote }}}
{{- end }}
{{- range $api := list "etcd" "consul" }}
{{- $addresses := list }}
{{- range include "parley.apiPorts" $ | fromYamlArray }}
{{- if eq .api $api }}{{ $addresses = append $addresses .listen }}{{ end }}
{{- end }}
{{- with $addresses }}
- {name: PARLEY_LISTEN_{{ upper $api }}, value: {{ join "," . | quote }}}
{{- end }}
{{- end }}
{{- with (.Values.consul).datacenter }}
- {name: PARLEY_CONSUL_DATACENTER, value: {{ quote . }}}
{{- end }}
{{- if (.Values.dns).enabled }}
- {name: PARLEY_LISTEN_DNS, value: ":8600"}
{{- with .Values.dns.domains }}
- {name: PARLEY_DNS_DOMAIN, value: {{ join "," . | quote }}}
{{- end }}
{{- with .Values.dns.publish }}
- {name: PARLEY_DNS_PUBLISH, value: {{ join "," . | quote }}}
{{- end }}
{{- end }}
{{- with .Values.zoneFrom }}
- name: PARLEY_ZONE
  valueFrom:
    fieldRef:
      fieldPath: {{ eq . "nodeName" | ternary "spec.nodeName" "metadata.labels['topology.kubernetes.io/zone']" }}
{{- end }}
{{- if or .Values.backup.url .Values.backup.claimName }}
- {name: PARLEY_BACKUP_TO, value: {{ .Values.backup.url | default "/mnt/backups" | quote }}}
- {name: PARLEY_BACKUP_EVERY, value: {{ .Values.backup.every | quote }}}
- {name: PARLEY_BACKUP_KEEP, value: {{ .Values.backup.keep | quote }}}
{{- with .Values.backup.recipients }}
- {name: PARLEY_BACKUP_RECIPIENT, value: {{ join "," . | quote }}}
{{- end }}
{{- end }}
{{- with .Values.extraEnv }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end }}

{{/* The settings of enable-auth.sh. Takes auth.kubernetes, whose defaults are missing after --reuse-values. */}}
{{- define "parley.issuerEnv" -}}
{{- $lines := list }}
{{- range $name, $binding := .bindings }}
{{- $lines = append $lines (list $name $binding.serviceAccount $binding.user ($binding.ttl | default "1h") $binding.uid | compact | join " ") }}
{{- end -}}
- {name: ISSUER_URL, value: {{ required "set auth.kubernetes.url, or use --reset-then-reuse-values" .url | quote }}}
- {name: ISSUER_ALIASES, value: {{ without (.aliases | default list) .url | join " " | quote }}}
- {name: ISSUER_AUDIENCE, value: {{ required "set auth.kubernetes.audience" .audience | quote }}}
- {name: BINDINGS, value: {{ join "\n" $lines | quote }}}
{{- end }}
