{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "parley.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "parley.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # Parley's alert rules and dashboard expect the job name "parley".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "parley.releaseSelector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: api
      path: /metrics
      scheme: {{ include "parley.scheme" . }}
      interval: {{ .Values.serviceMonitor.interval | quote }}
      {{- if eq (include "parley.scheme" .) "https" }}
      tlsConfig:
        serverName: {{ include "parley.serviceHost" . }}
        ca:
          secret: {name: {{ .Values.serviceMonitor.caSecretName | default .Values.tls.secretName | quote }}, key: ca.crt}
        {{- with .Values.serviceMonitor.clientSecretName }}
        cert:
          secret: {name: {{ quote . }}, key: tls.crt}
        keySecret: {name: {{ quote . }}, key: tls.key}
        {{- end }}
      {{- end }}
{{- end }}
