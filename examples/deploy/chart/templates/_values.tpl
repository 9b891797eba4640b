{{/*
Reads the values that need more than a default. Any value can be absent: Helm deletes an empty value together
with its default, and --reuse-values omits the defaults of a newer chart.
*/}}

{{/*
An object in Kubernetes, as JSON. It is empty if it does not exist, or if a tool only renders the chart.
The argument is a list of the root context, the API version, the kind and the name.
*/}}
{{- define "raftcached.live" -}}
{{ lookup (index . 1) (index . 2) (first .).Release.Namespace (last .) | toJson }}
{{- end }}

{{/*
Whether this chart has installed a cluster of a name. The argument is a list of the root context and the name.
A parent or another alias may have a ConfigMap of the same name. The chart of 0.8.0 did not record its alias.
*/}}
{{- define "raftcached.isInstalled" -}}
{{- $root := first . }}
{{- $name := last . }}
{{- $map := include "raftcached.live" (list $root "v1" "ConfigMap" (print $name "-peers")) | fromJson }}
{{- if and
  (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $map) $root.Release.Name)
  (hasPrefix (printf "%s-0.%s-peers." $name $name) (dig "data" "peers" "" $map))
  (eq (dig "data" "chart" $root.Chart.Name $map) $root.Chart.Name) }}true{{ end }}
{{- end }}

{{/* A dependency leaves the release's name to its parent, unless the chart of 0.8.0 has already taken that name. */}}
{{- define "raftcached.name" -}}
{{- $name := .Values.fullnameOverride | default .Release.Name }}
{{- if not (or .Values.fullnameOverride .Chart.IsRoot) }}
{{- $own := printf "%s-%s" $name (kebabcase .Chart.Name) | trunc 52 | trimSuffix "-" }}
{{- if or (include "raftcached.isInstalled" (list . $own)) (not (include "raftcached.isInstalled" (list . $name))) }}
{{- $name = $own }}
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

{{/* true, false, or unset. Fails if the value is unset although a login seems to be meant. */}}
{{- define "raftcached.login" -}}
{{- $login := .Values.login | default dict }}
{{- if kindIs "bool" $login.enabled }}
{{- $login.enabled }}
{{- else }}
{{- $advice := "but login.enabled is not set: set login.enabled=true to require the login, or login.enabled=false to serve every client without a login" }}
{{- if $login.password }}
{{- fail (print "login.password is set, " $advice) }}
{{- end }}
{{- with .Values.existingSecret }}
{{- if dig "data" "users" "" (include "raftcached.live" (list $ "v1" "Secret" .) | fromJson) }}
{{- fail (printf "the Secret %s has users, %s" . $advice) }}
{{- end }}
{{- end }}
{{- $servers := include "raftcached.live" (list . "apps/v1" "StatefulSet" (include "raftcached.name" .)) }}
{{- if contains (quote "RAFTCACHED_AUTH_FILE") $servers }}
{{- fail (print "the pods require a login, " $advice) }}
{{- end -}}
unset
{{- end }}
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
{{- range $entry := without (ternary $given (list $given) (kindIs "slice" $given)) "" nil }}
{{- /* --set takes the braces of keepId[0]={hex:64} for those of an inner list. */}}
{{- if and (eq $key "keepId") (kindIs "slice" $entry) (eq (len $entry) 1) }}
{{- $entry = first $entry }}
{{- end }}
{{- if not (kindIs "string" $entry) }}
{{- fail (printf "YAML reads an entry of %s as %s: put the entry in quotation marks, or use --set-string" $key (toJson $entry)) }}
{{- end }}
{{- if regexMatch "[\\s,]" $entry }}
{{- fail (printf "the entry %q of %s has a space or a comma: give a list, as in ['a:', 'b:']" $entry $key) }}
{{- end }}
{{- if eq $key "keepId" }}
{{- /* --set takes the braces of {hex:64} for those of a list. */}}
{{- $entry = regexReplaceAll "^(\\w+:\\d+(-\\d+)?|uuid)$" $entry "{${0}}" }}
{{- if not (regexMatch "\\{(\\w+:\\d+(-\\d+)?|uuid)\\}|^none$" $entry) }}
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

{{/* A quantity of Kubernetes, such as 250m or 1Gi, as a plain number. */}}
{{- define "raftcached.quantity" -}}
{{- $units := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := regexFind "[a-zA-Z]*$" . }}
{{- mulf (trimSuffix $unit .) (get $units $unit | default 1) }}
{{- end }}

{{/*
The argument is a list of the default resources and the given resources.
Kubernetes refuses a request above its limit, so a default yields to a given value.
*/}}
{{- define "raftcached.resources" -}}
{{- $default := first . }}
{{- $given := last . | default dict }}
{{- $givenLimits := include "raftcached.texts" (list $given.limits) | fromJson }}
{{- $givenRequests := include "raftcached.texts" (list $given.requests) | fromJson }}
{{- range $quantities := list $givenLimits $givenRequests }}
{{- range $key, $quantity := $quantities }}
{{- if eq $quantity "" }}
{{- $_ := unset $quantities $key }}
{{- end }}
{{- end }}
{{- end }}
{{- $requests := include "raftcached.texts" (list $default.requests (pick $givenLimits "memory") $givenRequests) | fromJson }}
{{- $limits := include "raftcached.texts" (list $default.limits $givenLimits) | fromJson }}
{{- range $key, $limit := $limits }}
{{- $request := get $requests $key }}
{{- if gt (include "raftcached.quantity" $request | float64) (include "raftcached.quantity" $limit | float64) }}
{{- if not (hasKey $givenRequests $key) }}
{{- $_ := set $requests $key $limit }}
{{- else if not (hasKey $givenLimits $key) }}
{{- $_ := set $limits $key $request }}
{{- else }}
{{- fail (printf "resources request %s of %s, which is above the limit of %s: lower the request, or raise the limit" $request $key $limit) }}
{{- end }}
{{- end }}
{{- end }}
requests: {{ toJson $requests }}
limits: {{ toJson $limits }}
{{- end }}
