{{- $name := include "raftcached.name" . }}
{{- $labels := include "raftcached.labels" (list . "server") }}
{{- if not (or .Values.keep .Values.keepId) }}
{{- fail "set keep to the prefixes of your sessions, as in --set 'keep={_session_id:}', or set keepId" }}
{{- end }}
# The list is apart from the pods' template, so that scaling restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-peers
  namespace: {{ quote .Release.Namespace }}
data:
  peers: >-
    {{- range until (int .Values.replicas) }}
    {{ $name }}-{{ . }}.{{ $name }}-peers.{{ $.Release.Namespace }}.svc
    {{- end }}
---
# Drains evict one pod at a time, and wait until its successor votes.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $labels | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ int .Values.replicas }}
  # One pod alone never becomes ready, so the second must not wait for the first. Updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
      annotations:
        prometheus.io/scrape: 'true'
        prometheus.io/port: '9150'
    spec:
      {{- include "raftcached.pod" . | nindent 6 }}
      # A server may write a snapshot on shutdown.
      terminationGracePeriodSeconds: 120
      {{- if .Values.scheduling.onePerNode }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- $labels | nindent 18 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- $labels | nindent 14 }}
      containers:
        - name: server
          {{- include "raftcached.container" . | nindent 10 }}
          command: [memcached]
          args:
            - --data=/data
            - --memory-limit={{ int .Values.memory }}
            - --cache-mode
            - --when-full=evict
            - --cluster-key=/etc/raftcached/cluster.key
            # Cluster DNS may name a pod's former address for 30 s, so the pods advertise their addresses.
            - --sip=$(POD_IP)
            - --metrics-address=[$(POD_IP)]:9150
            {{- range $flag, $entries := dict "keep" .Values.keep "keep-id" .Values.keepId "except" .Values.except "except-suffix" .Values.exceptSuffix }}
            {{- range $entries }}
            - {{ include "raftcached.argument" (printf "--%s=%s" $flag .) }}
            {{- end }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ toJson . }}
            {{- end }}
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: RAFTCACHED_PEERS
              valueFrom: { configMapKeyRef: { name: {{ $name }}-peers, key: peers } }
            {{- include "raftcached.variables" (list . "127.0.0.1") | nindent 12 }}
          ports:
            - { name: memcache, containerPort: 11211 }
            - { name: metrics, containerPort: 9150 }
            - { name: peers, containerPort: 6001 }
            - { name: peers-udp, containerPort: 6001, protocol: UDP }
          # Serves until the Service has stopped sending new connections here.
          lifecycle:
            preStop:
              exec: { command: [sleep, '5'] }
          # A server answers no probe until it has found its cluster and loaded its data.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 1
            failureThreshold: 3600
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            timeoutSeconds: 10
            failureThreshold: 6
          # An election must not take the voters out of the Service.
          readinessProbe:
            httpGet: { path: /readyz/quorum, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          {{- $limit := printf "%dMi" (add (div (mul .Values.memory 16) 10) 300) }}
          # 1.6 times the memory for items, plus 130 MiB, plus 170 MiB for a command such as backup.
          resources:
            requests: { cpu: {{ quote .Values.scheduling.cpu }}, memory: {{ $limit }} }
            limits: { memory: {{ $limit }} }
          volumeMounts:
            - { name: data, mountPath: /data }
            {{- include "raftcached.mounts" . | nindent 12 }}
      volumes: {{- include "raftcached.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "raftcached.claim" .Values.storage | nindent 8 }}
