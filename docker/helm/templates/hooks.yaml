{{- $hooks := dict "scale-down" "pre-upgrade,pre-rollback" }}
{{- if or .Values.auth.secretName (include "parley.isSecured" .) }}
{{- $_ := set $hooks "enable-auth" "post-install,post-upgrade" }}
{{- end }}
{{- range $script, $events := $hooks }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "parley.name" $ }}-{{ $script }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "parley.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  {{- /* Members must not be removed after Helm has given up, by default after 300 s. */}}
  activeDeadlineSeconds: {{ eq $script "scale-down" | ternary 280 1800 }}
  template:
    metadata:
      labels: {{- include "parley.releaseSelector" $ | nindent 8 }}
        app.kubernetes.io/component: {{ $script }}
        {{- with $.Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $.Values.hookPodAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "parley.podSettings" $ | nindent 6 }}
      {{- /* A pre-upgrade hook may run before the chart has created its account. */}}
      {{- if not (and ($.Values.serviceAccount).create (eq $script "scale-down")) }}
      {{- with include "parley.serviceAccount" $ }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- end }}
      restartPolicy: Never
      containers:
        - name: {{ $script }}
          {{- include "parley.container" (list $ $script) | nindent 10 }}
          {{- /* Not `lookup`: a rollback reuses the hook as it was rendered for the old revision. */}}
          envFrom:
            - configMapRef: {name: {{ include "parley.name" $ }}-members, optional: true}
          env:
            {{- include "parley.clientEnv" $ | nindent 12 }}
            - {name: PARLEY_ENDPOINTS, value: {{ include "parley.endpoints" $ | quote }}}
            - {name: PARLEY_TIMEOUT, value: 30s}
            - {name: STATEFUL_SET, value: {{ include "parley.name" $ }}}
            - {name: PEER_DOMAIN, value: {{ include "parley.peerDomain" $ }}}
            - {name: REPLICAS, value: {{ include "parley.podCount" $ | quote }}}
            - {name: VOTERS, value: {{ $.Values.replicas | quote }}}
            - {name: NEW_GENERATION, value: {{ include "parley.generation" $ | quote }}}
            - {name: RESTORES, value: {{ or $.Values.restore.url $.Values.restore.claimName | empty | not | quote }}}
            {{- if and ($.Values.auth.kubernetes).enabled (eq $script "enable-auth") }}
            {{- include "parley.issuerEnv" $.Values.auth.kubernetes | nindent 12 }}
            {{- end }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 128Mi}
          volumeMounts: {{- include "parley.secretMounts" $ | indent 12 }}
      {{- /* Argo CD also runs a pre-upgrade hook before the first sync, which may create the Secrets. */}}
      volumes: {{- include "parley.secretVolumes" (list $ (eq $script "scale-down")) | indent 8 }}
{{- end }}
