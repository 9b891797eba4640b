{{/* The template of the servers' pods. Any change to it restarts them. */}}
{{- define "raftcached.serverPod" -}}
{{- $name := include "raftcached.name" . }}
{{- $memory := include "raftcached.memory" . -}}
metadata: {{- include "raftcached.podMetadata" (list . "server" (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9150")) | nindent 2 }}
spec:
  {{- include "raftcached.pod" . | nindent 2 }}
  {{- include "raftcached.placement" . | nindent 2 }}
  # A server may write a snapshot on shutdown.
  terminationGracePeriodSeconds: 120
  containers:
    - name: server
      {{- include "raftcached.container" . | nindent 6 }}
      command: [memcached]
      args:
        - --data=/data
        - --memory-limit={{ $memory }}
        - --cache-mode
        - --when-full=evict
        - --cluster-key=/etc/raftcached/cluster.key
        # Cluster DNS may name a pod's former address for 30 s, so the pods advertise their addresses.
        - --sip=$(POD_IP)
        - --metrics-address=[$(POD_IP)]:9150
        {{- if eq (include "raftcached.login" .) "false" }}
        # Otherwise, the first pod without a login would refuse its clients, and never become ready.
        - --allow-anonymous
        {{- end }}
        {{- range .Values.extraArgs | default list }}
        {{- if not (has . (list "" nil)) }}
        - {{ include "raftcached.text" . | toJson }}
        {{- end }}
        {{- end }}
      env:
        - name: POD_IP
          valueFrom: { fieldRef: { fieldPath: status.podIP } }
        - name: RAFTCACHED_PEERS
          valueFrom: { configMapKeyRef: { name: {{ $name }}-peers, key: peers } }
        - name: MEMCACHED_EXTRA_FLAGS
          valueFrom: { configMapKeyRef: { name: {{ $name }}-peers, key: lists } }
        {{- include "raftcached.variables" (list . "127.0.0.1") | nindent 8 }}
        {{- range $variable := .Values.extraEnvVars }}
        {{- if regexMatch "^(POD_IP|MEMCACHED_EXTRA_FLAGS|RAFTCACHED_(PEERS|SERVER|KEEP|KEEP_ID|EXCEPT|EXCEPT_SUFFIX))$" .name }}
        {{- fail (printf "extraEnvVars has %s, whose setting belongs to the chart: use the chart's values or extraArgs instead" .name) }}
        {{- end }}
        {{- if regexMatch "^(RAFTCACHED_AUTH_FILE|MEMCACHED_PASSWORD(_FILE)?)$" .name }}
        {{- fail (printf "extraEnvVars has %s, but the hooks and the backups would lack that login: set login.enabled=true instead" .name) }}
        {{- end }}
        - {{ merge (include "raftcached.texts" (list (pick . "value")) | fromJson) . | toJson }}
        {{- end }}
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
      {{- $limits := dict "memory" (printf "%dMi" (add (div (mul $memory 16) 10) 300)) }}
      {{- $requests := merge (dict "cpu" ((.Values.scheduling).cpu | default "250m")) $limits }}
      # 1.6 times the memory for items, plus 300 MiB for the process and for a command such as backup.
      resources: {{- include "raftcached.resources" (list (dict "requests" $requests "limits" $limits) .Values.resources) | trim | nindent 8 }}
      volumeMounts:
        - { name: data, mountPath: /data }
        {{- include "raftcached.mounts" . | nindent 8 }}
  volumes: {{- include "raftcached.volumes" . | nindent 4 }}
{{- end }}

{{- define "raftcached.placement" -}}
{{- $servers := dict "labelSelector" (dict "matchLabels" (include "raftcached.labels" (list . "server") | fromYaml)) }}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- if include "raftcached.onePerNode" . }}
{{- $apart := $affinity.podAntiAffinity | default dict }}
{{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- $rules := append (get $apart $key | default list) (merge (dict "topologyKey" "kubernetes.io/hostname") $servers) }}
{{- $_ := set $affinity "podAntiAffinity" (set $apart $key $rules) }}
{{- end }}
{{- $zones := dict "topologyKey" "topology.kubernetes.io/zone" "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" -}}
affinity: {{ toJson $affinity }}
topologySpreadConstraints:
  {{- range .Values.topologySpreadConstraints | default (list $zones) }}
  - {{ ternary . (merge (dict) . $servers) (hasKey . "labelSelector") | toJson }}
  {{- end }}
{{- end }}

{{/* Changes whenever an upgrade can begin a rollout. */}}
{{- define "raftcached.checksum" -}}
{{ list (include "raftcached.serverPod" . | fromYaml) (include "raftcached.strategy" .) | toJson | sha256sum }}
{{- end }}
