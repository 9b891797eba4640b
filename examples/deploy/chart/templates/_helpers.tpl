{{/* The labels that select a component. The argument is a list of the root context and the component. */}}
{{- define "raftcached.labels" -}}
app.kubernetes.io/name: raftcached
app.kubernetes.io/instance: {{ include "raftcached.name" (first .) | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* An object's metadata. The argument has the root context, and may have a name or a suffix for it, labels and annotations. */}}
{{- define "raftcached.metadata" -}}
name: {{ .name | default (print (include "raftcached.name" .root) (.suffix | default "")) | quote }}
namespace: {{ quote .root.Release.Namespace }}
labels: {{ include "raftcached.texts" (list .root.Values.commonLabels .labels) }}
annotations: {{ include "raftcached.texts" (list .root.Values.commonAnnotations .annotations) }}
{{- end }}

{{/* A pod's metadata. The argument is a list of the root context, the component, and its default annotations. */}}
{{- define "raftcached.podMetadata" -}}
{{- $values := (first .).Values }}
{{- $selected := include "raftcached.labels" (initial .) | fromYaml -}}
labels: {{ include "raftcached.texts" (list $values.commonLabels $values.podLabels $selected) }}
annotations: {{ include "raftcached.texts" (list (last .) $values.commonAnnotations $values.podAnnotations) }}
{{- end }}

{{/* Kubernetes expands $(NAME) in arguments, and turns $$ into $. */}}
{{- define "raftcached.argument" -}}
{{ replace "$" "$$" . | toJson }}
{{- end }}

{{/* What all pods have in common, apart from their containers and volumes. */}}
{{- define "raftcached.pod" -}}
# Service variables could begin with RAFTCACHED_, and collide with the program's settings.
enableServiceLinks: false
automountServiceAccountToken: false
securityContext:
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }
  {{- with .Values.runAs }}
  runAsUser: {{ int . }}
  runAsGroup: {{ int . }}
  fsGroup: {{ int . }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
{{- $secrets := list }}
{{- range concat ((.Values.global).imagePullSecrets | default list) (.Values.imagePullSecrets | default list) | compact }}
{{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}
{{- end }}
{{- with $secrets }}
imagePullSecrets: {{ uniq . | toJson }}
{{- end }}
{{- with (.Values.scheduling).nodeSelector }}
nodeSelector: {{ include "raftcached.texts" (list .) }}
{{- end }}
{{- with (.Values.scheduling).tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with (.Values.scheduling).priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* The pods of the backups and the hooks use the servers' nodes, but need not keep apart. */}}
{{- define "raftcached.auxiliaryPod" -}}
{{ include "raftcached.pod" . }}
{{- with (.Values.affinity).nodeAffinity }}
affinity: { nodeAffinity: {{ toJson . }} }
{{- end }}
{{- end }}

{{/*
The resources of those pods, which take the servers' CPU limit because a quota may demand one. The argument is
a list of the root context, the default memory limit, and the given resources.
*/}}
{{- define "raftcached.auxiliaryResources" -}}
{{- $limits := dict "memory" (index . 1) "cpu" ((((first .).Values.resources).limits).cpu | default nil) }}
{{- include "raftcached.resources" (list (dict "requests" (dict "cpu" "50m" "memory" "128Mi") "limits" $limits) (last .)) }}
{{- end }}

{{- define "raftcached.container" -}}
image: {{ include "raftcached.image" . | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* The variables for the server's logins, and for the commands that run in a pod. The argument is a list of the root context and the server's host. */}}
{{- define "raftcached.variables" -}}
- { name: RAFTCACHED_SERVER, value: '{{ last . }}:11211' }
{{- if ((first .).Values.login).enabled }}
- { name: RAFTCACHED_AUTH_FILE, value: /etc/raftcached/users }
{{- end }}
{{- end }}

{{- define "raftcached.mounts" -}}
- { name: secret, mountPath: /etc/raftcached, readOnly: true }
- { name: tmp, mountPath: /tmp }
{{- end }}

{{- define "raftcached.volumes" -}}
- name: secret
  secret:
    secretName: {{ .Values.existingSecret | default (include "raftcached.name" .) | quote }}
    defaultMode: 288 # 0440
# A backup passes through this directory on its way to or from kubectl exec.
- { name: tmp, emptyDir: {} }
{{- end }}

{{- define "raftcached.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ .size | default "8Gi" }} }
{{- end }}
