{{- if and (include "parley.secretName" .) (not (.Values.secret).name) }}
{{- $name := include "parley.secretName" . }}
{{- /* The format of `parley secret`: the time in milliseconds, 256 random bits and a checksum. */}}
{{- $text := printf "parley-secret-%s000-%s" (now | unixEpoch) (randBytes 32 | sha256sum) }}
{{- $new := printf "%s-%s\n" $text (sha256sum $text | trunc 8) | b64enc }}
# Like the volumes, it outlives the release.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "parley.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
# Without `lookup`, as under `helm template`, each rendering has another secret, which would lock out every client.
immutable: true
data:
  secret: {{ ((lookup "v1" "Secret" .Release.Namespace $name).data).secret | default $new }}
{{- end }}
