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
    {{- range include "parley.apiPorts" $ | fromYamlArray }}
    - {name: {{ .name }}, port: {{ .port }}, targetPort: {{ .name }}}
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
{{- if (.Values.dns).enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "parley.name" . }}-dns
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "parley.labels" . | nindent 4 }}
spec:
  {{- with .Values.dns.clusterIP }}
  clusterIP: {{ quote . }}
  {{- end }}
  # Without a quorum no pod is ready, but each still answers with the last known instances.
  publishNotReadyAddresses: true
  selector: {{- include "parley.serverSelector" . | nindent 4 }}
  ports:
    - {name: dns, port: 53, targetPort: dns, protocol: UDP}
    - {name: dns-tcp, port: 53, targetPort: dns-tcp}
{{- end }}
