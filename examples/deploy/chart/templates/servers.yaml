{{- $name := include "raftcached.name" . }}
{{- $labels := include "raftcached.labels" (list . "server") }}
{{- $replicas := include "raftcached.replicas" . | int }}
# The peers and the lists are apart from the pods' template, so that changing them restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "raftcached.metadata" (dict "root" . "suffix" "-peers") | nindent 2 }}
data:
  peers: >-
    {{- range until $replicas }}
    {{ $name }}-{{ . }}.{{ $name }}-peers.{{ $.Release.Namespace }}.svc
    {{- end }}
  lists: {{ include "raftcached.listOptions" . | toJson }}
  # These tell the next upgrade whose cluster this is, whether it has a login, and whether the pods will restart.
  chart: {{ quote .Chart.Name }}
  login: '{{ include "raftcached.login" . }}'
  checksum: '{{ include "raftcached.checksum" . }}'
---
# Drains evict one pod at a time, and wait until its successor votes.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "raftcached.metadata" (dict "root" .) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "raftcached.metadata" (dict "root" . "annotations" (dict "raftcached/checksum" (include "raftcached.checksum" .))) | nindent 2 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ $replicas }}
  # One pod alone never becomes ready, so the second must not wait for the first. Updates still go one by one.
  podManagementPolicy: Parallel
  updateStrategy:
    type: {{ include "raftcached.strategy" . }}
    {{- if eq (include "raftcached.strategy" .) "RollingUpdate" }}
    # OnDelete forbids this default, and Helm removes only the fields that it has set.
    rollingUpdate: { partition: 0 }
    {{- else }}
    rollingUpdate: null
    {{- end }}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template: {{- include "raftcached.serverPod" . | nindent 4 }}
  volumeClaimTemplates:
    # Kubernetes adds the first two fields anyway, and Argo CD would take them for a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec: {{- include "raftcached.claim" (.Values.storage | default dict) | nindent 8 }}
