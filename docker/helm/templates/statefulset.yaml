{{- $url := include "parley.podURL" (list . "$(PARLEY_NAME)") }}
{{- /* A pod must not list one claim as two volumes. */}}
{{- $restoreVolume := eq .Values.restore.claimName .Values.backup.claimName | ternary "backups" "restore" }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "parley.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "parley.labels" . | nindent 4 }}
spec:
  # Voters and hosts share the StatefulSet, so that a rolling update stops one node at a time.
  replicas: {{ include "parley.podCount" . }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  serviceName: {{ include "parley.name" . }}-peers
  # No pod is ready without a quorum, so pods cannot wait for each other.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "parley.serverSelector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "parley.serverSelector" . | nindent 8 }}
        {{- with $.Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "parley.podSettings" . | nindent 6 }}
      {{- with include "parley.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{- toYaml . | nindent 10 }}
          {{- if not (hasKey . "labelSelector") }}
          labelSelector:
            matchLabels: {{- include "parley.serverSelector" $ | nindent 14 }}
          {{- end }}
        {{- end }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: {{- include "parley.serverSelector" $ | nindent 20 }}
            {{- end }}
        {{- end }}
      containers:
        - name: parley
          {{- include "parley.container" (list . "start") | nindent 10 }}
          {{- if .Values.restore.claimName }}
          args: {{ toJson .Values.restore.args | replace "$" "$$" }}
          {{- end }}
          envFrom:
            - configMapRef: {name: {{ include "parley.name" . }}-members}
            {{- with .Values.backup.secretName }}
            - secretRef: {name: {{ quote . }}}
            {{- end }}
          env:
            - name: PARLEY_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: PARLEY_CLUSTER_NAME, value: {{ include "parley.name" . }}.{{ .Release.Namespace }}}
            - {name: PARLEY_LISTEN, value: ":7070"}
            - {name: PARLEY_ADVERTISE, value: {{ quote $url }}}
            {{- include "parley.clientEnv" . | nindent 12 }}
            {{- if .Values.tls.secretName }}
            - {name: PARLEY_ENDPOINTS, value: {{ quote $url }}}
            - {name: PARLEY_TLS_CERT, value: /run/parley/tls/tls.crt}
            - {name: PARLEY_TLS_KEY, value: /run/parley/tls/tls.key}
            - {name: PARLEY_TLS_CLIENT_CA, value: /run/parley/tls/ca.crt}
            - {name: PARLEY_TLS_PEER_NAME, value: "*.{{ include "parley.peerDomain" . }}"}
            {{- end }}
            {{- if .Values.auth.secretName }}
            - {name: PARLEY_TOKEN_FILE, value: /var/lib/parley/data/recovery-token}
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
            {{- end }}
            {{- if .Values.restore.claimName }}
            - {name: RESTORE_DIR, value: /mnt/{{ $restoreVolume }}}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: api, containerPort: 7070}
            - {name: gossip, containerPort: 7070, protocol: UDP}
            {{- range include "parley.apiPorts" $ | fromYamlArray }}
            - {name: {{ .name }}, containerPort: {{ .port }}}
            {{- end }}
            {{- if (.Values.dns).enabled }}
            - {name: dns, containerPort: 8600, protocol: UDP}
            - {name: dns-tcp, containerPort: 8600}
            {{- end }}
          # Not /startupz: it needs a leader, so it would restart pods during a loss of quorum.
          startupProbe:
            httpGet: {path: /livez, port: api}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div .Values.probes.startupSeconds 2 }}
          livenessProbe:
            httpGet: {path: /livez, port: api}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: {{ div .Values.probes.livenessSeconds 5 }}
          readinessProbe:
            httpGet: {path: /readyz, port: api}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          lifecycle:
            # Keeps serving while the Service stops sending new connections.
            preStop:
              exec: {command: [sleep, "3"]}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/parley}
            {{- include "parley.secretMounts" . | indent 12 }}
            {{- if .Values.backup.claimName }}
            - {name: backups, mountPath: /mnt/backups}
            {{- end }}
            {{- if and .Values.restore.claimName (eq $restoreVolume "restore") }}
            - {name: restore, mountPath: /mnt/restore, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- include "parley.secretVolumes" (list . false) | indent 8 }}
        {{- range $name, $claim := dict "backups" .Values.backup.claimName $restoreVolume .Values.restore.claimName }}
        {{- if $claim }}
        - name: {{ $name }}
          persistentVolumeClaim: {claimName: {{ quote $claim }}}
        {{- end }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size | quote }}}
