{{- define "lockstep.name" -}}
{{- if contains .Chart.Name .Release.Name }}{{ .Release.Name | trunc 50 | trimSuffix "-" }}
{{- else }}{{ printf "%s-%s" .Release.Name .Chart.Name | trunc 50 | trimSuffix "-" }}{{ end }}
{{- end }}

{{/* A value as lockstepd reads it: YAML makes a truth value of yes, and 1e+06 of 1000000. */}}
{{- define "lockstep.value" -}}
{{- if kindIs "bool" . }}{{ ternary "yes" "no" . }}
{{- else if and (kindIs "float64" .) (eq (floor .) (float64 .)) }}{{ int64 . }}
{{- else }}{{ toString . }}{{ end }}
{{- end }}

{{/* The variable of the image for an option. */}}
{{- define "lockstep.variable" -}}
LOCKSTEPD_{{ upper . | replace "-" "_" }}
{{- end }}

{{/* "true" if the release was first installed with the defaults for Redis clients. An upgrade keeps what it had. */}}
{{- define "lockstep.isNew" -}}
{{- $kept := lookup "v1" "ConfigMap" .Release.Namespace (include "lockstep.name" .) }}
{{- if $kept }}{{ eq (get $kept.data "clientDefaults") "true" }}{{ else }}{{ .Release.IsInstall }}{{ end }}
{{- end }}

{{/* The options of lockstepd with those defaults, as a YAML map of strings. */}}
{{- define "lockstep.options" -}}
{{- $options := dict }}
{{- range $option, $value := .Values.options }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $options (lower $option | replace "_" "-") (include "lockstep.value" $value) }}{{ end }}
{{- end }}
{{- range $option, $field := dict "memcached-port" "port" "memcached-database" "database" "memcached-user" "user" "memcached-max-item-size" "maxItemSize" }}
{{- if hasKey $options $option }}{{ fail (printf "remove options.%s, and set memcached.%s" $option $field) }}{{ end }}
{{- if include "lockstep.memcachedPort" $ }}
{{- with get $.Values.memcached $field }}{{ $_ := set $options $option (include "lockstep.value" .) }}{{ end }}
{{- end }}
{{- end }}
{{- if eq (include "lockstep.isNew" .) "true" }}
{{- if not (or (hasKey $options "standalone") (hasKey $options "redirect")) }}{{ $_ := set $options "standalone" "yes" }}{{ end }}
{{- if not (hasKey $options "sentinel-port") }}{{ $_ := set $options "sentinel-port" "26379" }}{{ end }}
{{- end }}
{{- toYaml $options }}
{{- end }}

{{/* Empty if there is none. */}}
{{- define "lockstep.sentinelPort" -}}
{{- with get (include "lockstep.options" . | fromYaml) "sentinel-port" | int }}{{ . }}{{ end }}
{{- end }}

{{/* Empty if there is none. */}}
{{- define "lockstep.memcachedPort" -}}
{{- $port := include "lockstep.value" ((.Values.memcached).port | default 0) }}
{{- if or (not (regexMatch "^(0|[1-9][0-9]{0,4})$" $port)) (gt (int $port) 65535) }}
{{- fail "memcached.port is a number such as 11211, or 0 for none" }}
{{- end }}
{{- with int $port }}{{ . }}{{ end }}
{{- end }}

{{/* Templates that are about one shard get the root context with its number as .Shard. Without one, it is the first. */}}
{{- define "lockstep.shardSuffix" -}}
{{- with .Shard }}-shard-{{ . }}{{ end }}
{{- end }}

{{/* Of the shard's StatefulSet, which Kubernetes allows 52 characters. */}}
{{- define "lockstep.shardName" -}}
{{- if .Shard }}{{ include "lockstep.shardStem" . }}{{ .Shard }}{{ else }}{{ include "lockstep.name" . }}{{ end }}
{{- end }}

{{- define "lockstep.shardStem" -}}
{{ include "lockstep.name" . | trunc 43 | trimSuffix "-" }}-shard-
{{- end }}

{{- define "lockstep.shards" -}}
{{- $shards := .Values.shards | default 1 | int }}
{{- if or (lt $shards 1) (gt $shards 64) }}{{ fail "shards is a number from 1 to 64" }}{{ end }}
{{- $shards }}
{{- end }}

{{/* Empty with one shard. */}}
{{- define "lockstep.redirectPort" -}}
{{- if ne (include "lockstep.shards" .) "1" }}
{{- get (include "lockstep.options" . | fromYaml) "redirect-port" | int | default 9379 }}
{{- end }}
{{- end }}

{{/* A label selector for the nodes of all shards. It needs no new label, so it also holds while pods are replaced. */}}
{{- define "lockstep.allNodes" -}}
{{- if eq (include "lockstep.shards" .) "1" -}}
matchLabels: {{- include "lockstep.selector" . | nindent 2 }}
{{- else -}}
matchLabels:
  app.kubernetes.io/instance: {{ .Release.Name }}
matchExpressions:
  - key: app.kubernetes.io/name
    operator: In
    values:
      {{- range $shard := until (include "lockstep.shards" . | int) }}
      - {{ $.Chart.Name }}{{ include "lockstep.shardSuffix" (dict "Shard" $shard) }}
      {{- end }}
{{- end }}
{{- end }}

{{/* The same for a Service, which can only compare labels. Pods have this one if there are several shards. */}}
{{- define "lockstep.clusterSelector" -}}
lockstep/cluster: {{ include "lockstep.name" . }}
{{- end }}

{{/* The nodes of one shard. */}}
{{- define "lockstep.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}{{ include "lockstep.shardSuffix" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "lockstep.labels" -}}
{{ include "lockstep.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* Fails unless .Name, from an entry of the value .List, can be a part of an object's name. */}}
{{- define "lockstep.checkName" -}}
{{- if not (and (kindIs "string" .Name) (regexMatch "^[a-z]([a-z0-9-]{0,28}[a-z0-9])?$" (toString .Name))) }}
{{- fail (printf "each of the %s needs a name of up to 30 small letters, digits and dashes" .List) }}
{{- end }}
{{- end }}

{{/* Labels or annotations. Their values must be strings, whatever --set takes them for. */}}
{{- define "lockstep.strings" -}}
{{- $strings := dict }}
{{- range $key, $value := . }}
{{- if kindIs "bool" $value }}{{ $_ := set $strings $key (toString $value) }}
{{- else if not (kindIs "invalid" $value) }}{{ $_ := set $strings $key (include "lockstep.value" $value) }}{{ end }}
{{- end }}
{{- with $strings }}{{ toYaml . }}{{ end }}
{{- end }}

{{- define "lockstep.podLabels" -}}
{{- range $key, $_ := .Values.podLabels }}
{{- if regexMatch "^(app.kubernetes.io/(name|instance)$|lockstep/)" $key }}
{{- fail (printf "podLabels can't have %s, by which the chart selects pods" $key) }}
{{- end }}
{{- end }}
{{- include "lockstep.strings" .Values.podLabels }}
{{- end }}

{{/* Of the pods that use object storage. Empty for the namespace's default. */}}
{{- define "lockstep.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ if .name }}{{ .name }}{{ else if .create }}{{ include "lockstep.name" $ }}{{ end }}{{ end }}
{{- end }}

{{/* The variable with which `lockstep` logs in, if the password is among the options. */}}
{{- define "lockstep.passwordOption" -}}
{{- with (include "lockstep.options" . | fromYaml).requirepass }}- {name: LOCKSTEP_PASSWORD, value: {{ quote . }}}{{ end }}
{{- end }}

{{- define "lockstep.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ . }}
{{- end }}
resources:
  requests: {storage: {{ .Values.storage.size }}}
{{- end }}
