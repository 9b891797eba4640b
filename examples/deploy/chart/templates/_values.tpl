{{/*
Reads the values that need more than a default. Any value can be absent: Helm deletes an empty value together
with its default, and --reuse-values omits the defaults of a newer chart.
*/}}

{{/* A dependency leaves the release's name to its parent, unless the chart of 0.8.0 has already taken that name. */}}
{{- define "raftcached.name" -}}
{{- $name := .Values.fullnameOverride | default .Release.Name }}
{{- if not (or .Values.fullnameOverride .Chart.IsRoot) }}
{{- $former := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-peers") }}
{{- if ne (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $former) $name }}
{{- $name = printf "%s-%s" $name (kebabcase .Chart.Name) | trunc 52 | trimSuffix "-" }}
{{- end }}
{{- end }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) }}
{{- fail (printf "%s cannot name a Service: set fullnameOverride to at most 52 small letters, digits and hyphens" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{/* These two do not fall back to their defaults, which could shrink a cluster. */}}
{{- define "raftcached.replicas" -}}
{{ required "replicas is empty: set it to 3 or 5" .Values.replicas | int }}
{{- end }}

{{- define "raftcached.memory" -}}
{{ required "memory is empty: set it to the MiB for items, such as 256" .Values.memory | int }}
{{- end }}

{{- define "raftcached.onePerNode" -}}
{{ if ne (toJson (.Values.scheduling).onePerNode) "false" }}true{{ end }}
{{- end }}

{{- define "raftcached.strategy" -}}
{{ (.Values.updateStrategy).type | default "RollingUpdate" }}
{{- end }}

{{- define "raftcached.image" -}}
{{- $image := required "set image to your build of raftcached, such as registry.example/raftcached:TAG" .Values.image }}
{{- with (.Values.global).imageRegistry }}
{{- $registry := print (trimSuffix "/" .) "/" }}
{{- if not (hasPrefix $registry $image) }}
{{- $image = print $registry (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $image "") }}
{{- end }}
{{- end }}
{{- $image }}
{{- end }}

{{/* The lists that have entries, by their flags, as JSON. */}}
{{- define "raftcached.lists" -}}
{{- $lists := dict }}
{{- range $key := list "keep" "keepId" "except" "exceptSuffix" }}
{{- $given := get $.Values $key }}
{{- $entries := list }}
{{- range $entry := ternary $given (list $given) (kindIs "slice" $given) | compact }}
{{- if not (kindIs "string" $entry) }}
{{- fail (printf "YAML reads an entry of %s as %s: put the entry in quotation marks" $key (toJson $entry)) }}
{{- end }}
{{- if regexMatch "[\\s,]" $entry }}
{{- fail (printf "the entry %q of %s has a space or a comma: give a list, as in ['a:', 'b:']" $entry $key) }}
{{- end }}
{{- if eq $key "keepId" }}
{{- /* --set takes the braces of {hex:64} for those of a list. */}}
{{- $entry = regexReplaceAll "^\\w+:\\d+$" $entry "{${0}}" }}
{{- if not (regexMatch "\\{\\w+:\\d+\\}|^none$" $entry) }}
{{- fail (printf "the entry %q of keepId is not a form such as '{hex:64}' or 'app:{alnum:40}': correct it in a file of values, or move a prefix to keep" $entry) }}
{{- end }}
{{- end }}
{{- $entries = append $entries $entry }}
{{- end }}
{{- if $entries }}
{{- $_ := set $lists (kebabcase $key) $entries }}
{{- end }}
{{- end }}
{{- if not (or $lists.keep (get $lists "keep-id")) }}
{{- fail "set keep to the prefixes of your sessions, as in --set 'keep={_session_id:}', or set keepId" }}
{{- end }}
{{- toJson $lists }}
{{- end }}

{{/* The same lists as options of the server, separated by spaces. */}}
{{- define "raftcached.listOptions" -}}
{{- $options := list }}
{{- range $flag, $entries := include "raftcached.lists" . | fromJson }}
{{- range $entries }}
{{- $options = append $options (printf "--%s=%s" $flag .) }}
{{- end }}
{{- end }}
{{- join " " $options }}
{{- end }}

{{/* Kubernetes takes only text in labels, annotations and variables, but YAML and --set also give numbers and booleans. */}}
{{- define "raftcached.text" -}}
{{ ternary . (toJson .) (kindIs "string" .) }}
{{- end }}

{{/* Merges a list of maps into one map of texts, as JSON. Later maps take precedence. */}}
{{- define "raftcached.texts" -}}
{{- $texts := dict }}
{{- range . }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{- $_ := set $texts $key (include "raftcached.text" $value) }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $texts }}
{{- end }}

{{/* The argument is a list of the default resources and the given resources. */}}
{{- define "raftcached.resources" -}}
{{- $default := first . }}
{{- $given := last . | default dict }}
{{- /* The default request could exceed a given limit. */}}
{{- $limited := pick ($given.limits | default dict) "memory" }}
requests: {{ include "raftcached.texts" (list $default.requests $limited $given.requests) }}
limits: {{ include "raftcached.texts" (list $default.limits $given.limits) }}
{{- end }}
