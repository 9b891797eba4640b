{{- define "raftcached.name" -}}
{{- $name := .Values.fullnameOverride | default .Release.Name }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) }}
{{- fail (printf "%s cannot name a Service: set fullnameOverride to at most 52 small letters, digits and hyphens" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{/* The labels that select a component. The argument is a list of the root context and the component. */}}
{{- define "raftcached.labels" -}}
app.kubernetes.io/name: raftcached
app.kubernetes.io/instance: {{ include "raftcached.name" (first .) | quote }}
app.kubernetes.io/component: {{ last . }}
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
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.scheduling.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.scheduling.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with .Values.scheduling.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "raftcached.container" -}}
image: {{ required "set image to your build of raftcached, such as registry.example/raftcached:TAG" .Values.image | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* The variables for the server's logins, and for the commands that run in a pod. The argument is a list of the root context and the server's host. */}}
{{- define "raftcached.variables" -}}
- { name: RAFTCACHED_SERVER, value: '{{ last . }}:11211' }
{{- if (first .).Values.login.enabled }}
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
  requests: { storage: {{ .size }} }
{{- end }}
