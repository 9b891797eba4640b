{{- /* A Job never ends beside an ordinary sidecar, so these pods opt out of Istio, Kuma, Linkerd and Consul. */}}
{{- define "raftcached.hookMetadata" -}}
{{- $hooks := (first .).Values.hooks | default dict }}
{{- $common := include "raftcached.podMetadata" (append . dict) | fromYaml }}
{{- $labels := dict "sidecar.istio.io/inject" "false" "kuma.io/sidecar-injection" "disabled" }}
{{- $annotations := dict "linkerd.io/inject" "disabled" "consul.hashicorp.com/connect-inject" "false" -}}
labels: {{ include "raftcached.texts" (list $common.labels $labels $hooks.podLabels (include "raftcached.labels" . | fromYaml)) }}
annotations: {{ include "raftcached.texts" (list $common.annotations $annotations $hooks.podAnnotations) }}
{{- end }}

{{- /*
A hook's Job. The argument has the root context, the component, Helm's events and the Job's spec.

kubectl apply takes a hook for an ordinary Job, which Kubernetes neither changes nor runs again. So the name ends
with a checksum of the spec, except in an upgrade by Helm, which deletes the previous Job itself.

No hook may ask Helm to print its log, because Flux's helm-controller before 1.7 crashes when such a hook fails.
*/}}
{{- define "raftcached.hook" -}}
{{- $name := include "raftcached.name" .root }}
{{- if .root.Release.IsUpgrade }}
{{- $name = printf "%s-%s" $name .component }}
{{- else }}
{{- /* A Job's name has at most 63 characters. */}}
{{- $name = printf "%s-%s-%s" (trunc 48 $name) .component (sha256sum .spec | trunc 8) }}
{{- end }}
{{- $annotations := dict "helm.sh/hook" .events "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" -}}
apiVersion: batch/v1
kind: Job
metadata: {{- include "raftcached.metadata" (dict "root" .root "name" $name "annotations" $annotations) | nindent 2 }}
spec: {{- .spec }}
{{- end }}

{{- define "raftcached.hookResources" -}}
{{ include "raftcached.auxiliaryResources" (list . "256Mi" (.Values.hooks).resources) | trim }}
{{- end }}

{{- /* Refuses an upgrade that would take the majority. It needs no Secret, which Argo CD creates only after this hook. */}}
{{- define "raftcached.checkSpec" }}
  {{- $name := include "raftcached.name" . }}
  {{- $resources := include "raftcached.hookResources" . }}
  backoffLimit: 0
  # The reason for a refusal is only in this Job's log.
  ttlSecondsAfterFinished: 86400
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
{{- end }}

{{- /* A cluster stores its settings, and ignores the options of later starts. Adding an entry deletes nothing. */}}
{{- define "raftcached.keepSpec" }}
  {{- $name := include "raftcached.name" . }}
  {{- $resources := include "raftcached.hookResources" . }}
  backoffLimit: 6
  # While this Job exists, kubectl apply cannot repeat it for an entry that was removed and is added again.
  ttlSecondsAfterFinished: 120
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
{{- end }}

{{ include "raftcached.hook" (dict "root" . "component" "check" "events" "pre-upgrade,pre-rollback" "spec" (include "raftcached.checkSpec" .)) }}
---
{{ include "raftcached.hook" (dict "root" . "component" "keep" "events" "post-upgrade" "spec" (include "raftcached.keepSpec" .)) }}
