{{- if not .Values.existingSecret }}
{{- $name := include "raftcached.name" . }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $password := .Values.login.password | default (get $stored "password" | b64dec) | default (randAlphaNum 32) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
data:
  cluster.key: {{ get $stored "cluster.key" | default (randAlphaNum 48 | b64enc) }}
  {{- /* These entries stay when the login is turned off, because pods read them until they are replaced. */}}
  {{- if or .Values.login.enabled (hasKey $stored "users") }}
  user: {{ b64enc .Values.login.user }}
  password: {{ b64enc $password }}
  users: {{ printf "%s:%s\n" .Values.login.user $password | b64enc }}
  {{- end }}
{{- end }}
