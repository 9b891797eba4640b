{{- if .Values.backups.enabled }}
{{- $name := include "raftcached.name" . }}
{{- $labels := include "raftcached.labels" (list . "backup") }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}-backup
  namespace: {{ quote .Release.Namespace }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "raftcached.claim" .Values.backups | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-backup
  namespace: {{ quote .Release.Namespace }}
spec:
  replicas: 1
  # Only one node can mount the volume.
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: backup
    spec:
      {{- include "raftcached.pod" . | nindent 6 }}
      # A new cluster needs a while to form, and its status should not begin with a failed backup.
      initContainers:
        - name: await-cluster
          {{- include "raftcached.container" . | nindent 10 }}
          command: [bash, -c, 'until timeout 2 bash -c ": </dev/tcp/{{ $name }}/11211" 2>/dev/null || ((SECONDS > 120)); do sleep 1; done']
          resources: &resources
            requests: { cpu: 50m, memory: 128Mi }
            limits: { memory: 512Mi }
      containers:
        - name: backup
          {{- include "raftcached.container" . | nindent 10 }}
          args: [backup, --to=/backups, --every={{ .Values.backups.every }}, --keep={{ int .Values.backups.keep }}]
          env: {{- include "raftcached.variables" (list . $name) | nindent 12 }}
          startupProbe:
            exec: { command: [healthcheck] }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          resources: *resources
          volumeMounts:
            - { name: backups, mountPath: /backups }
            {{- include "raftcached.mounts" . | nindent 12 }}
      volumes:
        - name: backups
          persistentVolumeClaim: { claimName: {{ $name }}-backup }
        {{- include "raftcached.volumes" . | nindent 8 }}
{{- end }}
