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
  # Nodes must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {{- include "parley.serverSelector" . | nindent 4 }}
  ports:
    - {name: api, port: 7070, targetPort: api}
    - {name: gossip, port: 7070, targetPort: gossip, protocol: UDP}
