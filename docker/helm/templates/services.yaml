apiVersion: v1
kind: Service
metadata:
  name: {{ include "parley.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "parley.labels" . | nindent 4 }}
spec:
  selector: {{- include "parley.serverSelector" . | nindent 4 }}
  ports:
    - {name: api, port: 7070, targetPort: api}
    {{- if .Values.etcd.enabled }}
    - {name: etcd, port: 2379, targetPort: etcd}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "parley.name" . }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "parley.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # A node becomes ready only after its peers have reached it under its name.
  publishNotReadyAddresses: true
  selector: {{- include "parley.serverSelector" . | nindent 4 }}
  ports:
    - {name: api, port: 7070, targetPort: api}
    - {name: gossip, port: 7070, targetPort: gossip, protocol: UDP}
