{{- if (.Values.backups).enabled }}
{{- $name := include "raftcached.name" . }}
{{- $resources := include "raftcached.auxiliaryResources" (list . "512Mi" .Values.backups.resources) | trim }}
{{- $labels := include "raftcached.labels" (list . "backup") }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{- include "raftcached.metadata" (dict "root" . "suffix" "-backup" "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
spec: {{- include "raftcached.claim" .Values.backups | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "raftcached.metadata" (dict "root" . "suffix" "-backup") | nindent 2 }}
spec:
  replicas: 1
  # Only one node can mount the volume.
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata: {{- include "raftcached.podMetadata" (list . "backup" (dict "kubectl.kubernetes.io/default-container" "backup")) | nindent 6 }}
    spec:
      {{- include "raftcached.auxiliaryPod" . | nindent 6 }}
      # A new cluster needs a while to form, and its status should not begin with a failed backup.
      initContainers:
        - name: await-cluster
          {{- include "raftcached.container" . | nindent 10 }}
          command: [bash, -c, 'until timeout 2 bash -c ": </dev/tcp/{{ $name }}/11211" 2>/dev/null || ((SECONDS > 120)); do sleep 1; done']
          resources: {{- $resources | nindent 12 }}
      containers:
        - name: backup
          {{- include "raftcached.container" . | nindent 10 }}
          args:
            - backup
            - --to=/backups
            - --every={{ .Values.backups.every | default "1h" }}
            - --keep={{ .Values.backups.keep | default 24 | int }}
            {{- if .Values.backups.withCache }}
            - --with-cache
            {{- end }}
          env: {{- include "raftcached.variables" (list . $name) | nindent 12 }}
          startupProbe:
            exec: { command: [healthcheck] }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          resources: {{- $resources | nindent 12 }}
          volumeMounts:
            - { name: backups, mountPath: /backups }
            {{- include "raftcached.mounts" . | nindent 12 }}
      volumes:
        - name: backups
          persistentVolumeClaim: { claimName: {{ $name }}-backup }
        {{- include "raftcached.volumes" . | nindent 8 }}
{{- end }}
