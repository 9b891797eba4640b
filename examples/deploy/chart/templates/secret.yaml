{{- if not .Values.existingSecret }}
{{- $name := include "raftcached.name" . }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $user := (.Values.login).user | default "app" }}
{{- $password := (.Values.login).password | default (get $stored "password" | b64dec) | default (randAlphaNum 32) }}
apiVersion: v1
kind: Secret
metadata: {{- include "raftcached.metadata" (dict "root" .) | nindent 2 }}
data:
  cluster.key: {{ get $stored "cluster.key" | default (randAlphaNum 48 | b64enc) }}
  {{- /* These entries stay when the login is turned off, because pods read them until they are replaced. */}}
  {{- if or (.Values.login).enabled (hasKey $stored "users") }}
  user: {{ b64enc $user }}
  password: {{ b64enc $password }}
  users: {{ printf "%s:%s\n" $user $password | b64enc }}
  {{- end }}
{{- end }}
