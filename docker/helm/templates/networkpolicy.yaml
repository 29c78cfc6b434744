{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "parley.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "parley.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "parley.serverSelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "parley.releaseSelector" . | nindent 14 }}
      ports:
        - {port: 7070, protocol: TCP}
        - {port: 7070, protocol: UDP}
    {{- /* A rule with an empty `from` would admit everyone. */}}
    {{- with .Values.networkPolicy.clients }}
    - from: {{- toYaml . | nindent 8 }}
      ports:
        - {port: 7070, protocol: TCP}
        {{- range include "parley.apiPorts" $ | fromYamlArray }}
        - {port: {{ .port }}, protocol: TCP}
        {{- end }}
        {{- if ($.Values.dns).enabled }}
        - {port: 8600, protocol: TCP}
        - {port: 8600, protocol: UDP}
        {{- end }}
    {{- end }}
{{- end }}
