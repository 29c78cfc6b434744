apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "parley.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "parley.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "parley.serverSelector" . | nindent 6 }}
