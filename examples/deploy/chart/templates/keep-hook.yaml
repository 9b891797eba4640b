{{- $name := include "raftcached.name" . }}
# A cluster stores its settings, and ignores the options of later starts. Adding an entry deletes nothing.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-keep
  namespace: {{ quote .Release.Namespace }}
  annotations:
    helm.sh/hook: post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 6
  template:
    metadata:
      labels: {{- include "raftcached.labels" (list . "keep") | nindent 8 }}
    spec:
      {{- include "raftcached.pod" . | nindent 6 }}
      restartPolicy: OnFailure
      containers:
        {{- range $list, $entries := dict "keep" .Values.keep "keep-id" .Values.keepId }}
        {{- if $entries }}
        - name: {{ $list }}
          {{- include "raftcached.container" $ | nindent 10 }}
          command: [raftcached, config, {{ $list }}, --add, --timeout=120000, --]
          args:
            {{- range $entries }}
            - {{ include "raftcached.argument" . }}
            {{- end }}
          env: {{- include "raftcached.variables" (list $ $name) | nindent 12 }}
          resources:
            requests: { cpu: 50m, memory: 128Mi }
            limits: { memory: 256Mi }
          volumeMounts: {{- include "raftcached.mounts" $ | nindent 12 }}
        {{- end }}
        {{- end }}
      volumes: {{- include "raftcached.volumes" . | nindent 8 }}
