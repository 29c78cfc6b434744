{{/* The parts that the pods of the nodes and of the hooks share. */}}

{{- define "parley.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" }}
{{- with get $.Values $key }}
{{ $key }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Takes a list of the root context and a script's name. Scripts are inline because a pre-upgrade hook runs before the
release's ConfigMaps are updated. Kubernetes turns $$ back into $.
*/}}
{{- define "parley.container" -}}
{{- $root := first . }}
{{- $image := $root.Values.image }}
{{- $script := print ($root.Files.Get "scripts/common.sh") "\n" ($root.Files.Get (printf "scripts/%s.sh" (last .))) -}}
{{- $version := empty $image.digest | ternary (print ":" ($image.tag | default $root.Chart.AppVersion)) (print "@" $image.digest) -}}
image: {{ print $image.repository $version | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
command:
  - bash
  - -c
  - | {{- $script | replace "\r" "" | replace "$" "$$" | trim | nindent 4 }}
  - {{ last . }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "parley.clientEnv" -}}
- {name: SERVICE_URL, value: "{{ include "parley.scheme" . }}://{{ include "parley.serviceHost" . }}:7070"}
{{- if include "parley.secretName" . }}
- {name: PARLEY_SECRET_FILE, value: /run/parley/secret/secret}
{{- end }}
{{- if .Values.tls.secretName }}
- {name: PARLEY_CA, value: /run/parley/tls/ca.crt}
- {name: PARLEY_CLIENT_CERT, value: /run/parley/tls/tls.crt}
- {name: PARLEY_CLIENT_KEY, value: /run/parley/tls/tls.key}
{{- end }}
{{- if .Values.auth.secretName }}
- {name: PASSWORD_FILE, value: /run/parley/auth/password}
{{- end }}
{{- end }}

{{- define "parley.secretMounts" -}}
{{- if include "parley.secretName" . }}
- {name: secret, mountPath: /run/parley/secret, readOnly: true}
{{- end }}
{{- if .Values.tls.secretName }}
- {name: tls, mountPath: /run/parley/tls, readOnly: true}
{{- end }}
{{- if .Values.auth.secretName }}
- {name: auth, mountPath: /run/parley/auth, readOnly: true}
{{- end }}
{{- if (.Values.auth.kubernetes).enabled }}
- {name: kubernetes, mountPath: /run/parley/kubernetes, readOnly: true}
{{- end }}
{{- end }}

{{/* Takes a list of the root context and whether the Secrets are optional. */}}
{{- define "parley.secretVolumes" -}}
{{- with include "parley.secretName" (first .) }}
- name: secret
  secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: {{ last $ }}}
{{- end }}
{{- range $name := list "tls" "auth" }}
{{- with (get (first $).Values $name).secretName }}
- name: {{ $name }}
  secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: {{ last $ }}}
{{- end }}
{{- end }}
{{- if ((first .).Values.auth.kubernetes).enabled }}
- name: kubernetes
  projected:
    defaultMode: 0440
    sources:
      - serviceAccountToken: {path: token}
      - configMap: {name: kube-root-ca.crt}
{{- end }}
{{- end }}
