{{- /* A Job never ends beside an ordinary sidecar, so these pods opt out of Istio, Kuma, Linkerd and Consul. */}}
{{- define "raftcached.hookMetadata" -}}
{{- $hooks := (first .).Values.hooks | default dict }}
{{- $common := include "raftcached.podMetadata" (append . dict) | fromYaml }}
{{- $labels := dict "sidecar.istio.io/inject" "false" "kuma.io/sidecar-injection" "disabled" }}
{{- $annotations := dict "linkerd.io/inject" "disabled" "consul.hashicorp.com/connect-inject" "false" -}}
labels: {{ include "raftcached.texts" (list $common.labels $labels $hooks.podLabels (include "raftcached.labels" . | fromYaml)) }}
annotations: {{ include "raftcached.texts" (list $common.annotations $annotations $hooks.podAnnotations) }}
{{- end }}

{{- $name := include "raftcached.name" . }}
{{- $resources := include "raftcached.auxiliaryResources" (list . "256Mi" (.Values.hooks).resources) | trim }}
{{- $policies := dict "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" }}
# Refuses an upgrade that would take the majority. It needs no Secret, which Argo CD creates only after this hook.
apiVersion: batch/v1
kind: Job
metadata: {{- include "raftcached.metadata" (dict "root" . "suffix" "-check" "annotations" (merge (dict "helm.sh/hook" "pre-upgrade,pre-rollback") $policies)) | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    metadata: {{- include "raftcached.hookMetadata" (list . "check") | nindent 6 }}
    spec:
      {{- include "raftcached.auxiliaryPod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: rollout
          {{- include "raftcached.container" . | nindent 10 }}
          command: [node, --input-type=module, --eval]
          args:
            - {{ include "raftcached.argument" (.Files.Get "files/check-rollout.mjs") }}
          env:
            - { name: REPLICAS, value: '{{ include "raftcached.replicas" . }}' }
            - { name: STRATEGY, value: {{ include "raftcached.strategy" . }} }
            - { name: CHECKSUM, value: '{{ include "raftcached.checksum" . }}' }
            - name: LIVE_CHECKSUM
              valueFrom: { configMapKeyRef: { name: {{ $name }}-peers, key: checksum, optional: true } }
            {{- with include "raftcached.live" (list . "apps/v1" "StatefulSet" $name) | fromJson }}
            {{- $applied := dig "metadata" "annotations" "raftcached/checksum" "none" . }}
            {{- $map := include "raftcached.live" (list $ "v1" "ConfigMap" (print $name "-peers")) | fromJson }}
            {{- /* A rollback reuses this Job, so it must not carry a checksum that the ConfigMap keeps current. */}}
            {{- if ne $applied (dig "data" "checksum" "none" $map) }}
            # Helm has changed the ConfigMap, but Kubernetes has refused the StatefulSet.
            - { name: APPLIED_CHECKSUM, value: {{ quote $applied }} }
            {{- end }}
            {{- end }}
            - { name: SERVICE, value: {{ $name }}.{{ .Release.Namespace }}.svc }
            - { name: LOGIN, value: '{{ include "raftcached.login" . }}' }
            - name: LIVE_LOGIN
              valueFrom: { configMapKeyRef: { name: {{ $name }}-peers, key: login, optional: true } }
            - name: LIVE_PEERS
              valueFrom: { configMapKeyRef: { name: {{ $name }}-peers, key: peers, optional: true } }
            {{- if not (or .Values.fullnameOverride (eq $name .Release.Name)) }}
            # A tool that only renders the chart cannot look up the name that this dependency had in 0.8.0.
            - { name: FORMER_NAME, value: {{ quote .Release.Name }} }
            - { name: CHART, value: {{ quote .Chart.Name }} }
            - name: LIVE_FORMER_CHART
              valueFrom: { configMapKeyRef: { name: {{ .Release.Name }}-peers, key: chart, optional: true } }
            - name: LIVE_FORMER_PEERS
              valueFrom: { configMapKeyRef: { name: {{ .Release.Name }}-peers, key: peers, optional: true } }
            {{- end }}
          resources: {{- $resources | nindent 12 }}
        # New lists restart no pod, so an invalid entry would otherwise stop each pod at its next start.
        - name: lists
          {{- include "raftcached.container" . | nindent 10 }}
          command: [raftcached, serve, --check, --data=/tmp, --cache-mode]
          args:
            {{- range include "raftcached.listOptions" . | splitList " " }}
            - {{ include "raftcached.argument" . }}
            {{- end }}
          resources: {{- $resources | nindent 12 }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
---
# A cluster stores its settings, and ignores the options of later starts. Adding an entry deletes nothing.
apiVersion: batch/v1
kind: Job
metadata: {{- include "raftcached.metadata" (dict "root" . "suffix" "-keep" "annotations" (merge (dict "helm.sh/hook" "post-upgrade") $policies)) | nindent 2 }}
spec:
  backoffLimit: 6
  template:
    metadata: {{- include "raftcached.hookMetadata" (list . "keep") | nindent 6 }}
    spec:
      {{- include "raftcached.auxiliaryPod" . | nindent 6 }}
      restartPolicy: OnFailure
      containers:
        {{- range $list, $entries := pick (include "raftcached.lists" . | fromJson) "keep" "keep-id" }}
        - name: {{ $list }}
          {{- include "raftcached.container" $ | nindent 10 }}
          command: [raftcached, config, {{ $list }}, --add, --timeout=120000, --]
          args:
            {{- range $entries }}
            - {{ include "raftcached.argument" . }}
            {{- end }}
          env: {{- include "raftcached.variables" (list $ $name) | nindent 12 }}
          resources: {{- $resources | nindent 12 }}
          volumeMounts: {{- include "raftcached.mounts" $ | nindent 12 }}
        {{- end }}
        # Removed pods keep their votes for a while, during which the next upgrade would take the majority.
        - name: voters
          {{- include "raftcached.container" . | nindent 10 }}
          {{- $replicas := include "raftcached.replicas" . }}
          command: [bash, -c]
          args:
            - |
              until raftcached status --json | grep -o '"voter":true' | wc -l | grep -x '[1-{{ $replicas }}]'; do
                if ((SECONDS > 120)); then
                  echo 'the cluster does not answer, or has more than {{ $replicas }} voters: check raftcached status before the next upgrade' >&2
                  exit 1
                fi
                sleep 1
              done
          env: {{- include "raftcached.variables" (list . $name) | nindent 12 }}
          resources: {{- $resources | nindent 12 }}
          volumeMounts: {{- include "raftcached.mounts" . | nindent 12 }}
      volumes: {{- include "raftcached.volumes" . | nindent 8 }}
