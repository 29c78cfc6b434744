# Outside the pod template, so that scaling restarts no pod. Listing every voter means that a new cluster bootstraps
# only if all volumes are empty.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "parley.name" . }}-members
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "parley.labels" . | nindent 4 }}
data:
  GENERATION: {{ include "parley.generation" . | quote }}
  HAS_SECRET: {{ include "parley.secretName" . | empty | not | quote }}
  POD_COUNT: {{ include "parley.podCount" . | quote }}
  PARLEY_CLUSTER: {{ include "parley.members" . | quote }}
  PARLEY_JOIN: {{ include "parley.endpoints" . | quote }}
