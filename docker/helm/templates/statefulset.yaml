{{- $restore := .Values.restore }}
{{- $identity := and (or $restore.url $restore.claimName) $restore.identitySecretName }}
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
      {{- if or $restore.url $restore.claimName }}
      {{- $args := $restore.url | empty | ternary list (list $restore.url "--at" ($restore.at | default "latest")) }}
      {{- $args = concat $args ($restore.args | default list) }}
      {{- if $identity }}
      {{- $args = concat $args (list "--identity" "/run/parley/identity/identity") }}
      {{- end }}
      # A container of its own, so that no probe limits the restore's time, and the node never has the private keys.
      initContainers:
        - name: restore
          {{- include "parley.container" (list . "restore") | nindent 10 }}
          args: {{ toJson $args | replace "$" "$$" }}
          {{- if $restore.claimName }}
          workingDir: /mnt/restore
          {{- end }}
          envFrom:
            - configMapRef: {name: {{ include "parley.name" . }}-members}
            - {prefix: RESTORED_, configMapRef: {name: {{ include "parley.name" . }}-restore}}
            {{- with and $restore.url ($restore.secretName | default .Values.backup.secretName) }}
            - secretRef: {name: {{ quote . }}}
            {{- end }}
          env: {{- include "parley.nodeEnv" . | nindent 12 }}
            - {name: RECORD_PATH, value: /api/v1/namespaces/{{ .Release.Namespace }}/configmaps/{{ include "parley.name" . }}-restore}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/parley}
            - {name: restore-token, mountPath: /run/parley/restore-token, readOnly: true}
            {{- include "parley.secretMounts" . | indent 12 }}
            {{- if $restore.claimName }}
            - {name: {{ $restoreVolume }}, mountPath: /mnt/restore, readOnly: true}
            {{- end }}
            {{- if $identity }}
            - {name: identity, mountPath: /run/parley/identity, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- end }}
      containers:
        - name: parley
          {{- include "parley.container" (list . "start") | nindent 10 }}
          envFrom:
            - configMapRef: {name: {{ include "parley.name" . }}-members}
            # The prefix keeps the record's writers from setting other variables.
            - {prefix: RESTORED_, configMapRef: {name: {{ include "parley.name" . }}-restore, optional: true}}
            {{- with .Values.backup.secretName }}
            - secretRef: {name: {{ quote . }}}
            {{- end }}
          env: {{- include "parley.nodeEnv" . | nindent 12 }}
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
        {{- if or $restore.url $restore.claimName }}
        - name: restore-token
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- with $identity }}
        # Optional, so that pods still start if the Secret is deleted after the restore.
        - name: identity
          secret: {secretName: {{ quote . }}, defaultMode: 0440, optional: true}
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
