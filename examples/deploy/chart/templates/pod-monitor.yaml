{{- if (.Values.metrics).podMonitor }}
{{- $name := include "raftcached.name" . }}
{{- $secret := .Values.existingSecret | default $name }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "raftcached.metadata" (dict "root" . "labels" .Values.metrics.labels) | nindent 2 }}
spec:
  # The rules of alerts.yml select the job raftcached, and group by the label cluster.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "raftcached.labels" (list . "server") | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      relabelings:
        - { targetLabel: cluster, replacement: {{ printf "%s/%s" .Release.Namespace $name | quote }} }
      {{- if (.Values.login).enabled }}
      basicAuth:
        username: { name: {{ quote $secret }}, key: user }
        password: { name: {{ quote $secret }}, key: password }
      {{- end }}
{{- end }}
