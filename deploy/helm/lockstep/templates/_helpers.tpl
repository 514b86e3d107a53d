{{- define "lockstep.name" -}}
{{- if contains .Chart.Name .Release.Name }}{{ .Release.Name | trunc 50 | trimSuffix "-" }}
{{- else }}{{ printf "%s-%s" .Release.Name .Chart.Name | trunc 50 | trimSuffix "-" }}{{ end }}
{{- end }}

{{/* A value as lockstepd reads it: YAML makes a truth value of yes, and 1e+06 of 1000000. */}}
{{- define "lockstep.value" -}}
{{- if kindIs "bool" . }}{{ ternary "yes" "no" . | quote }}
{{- else if kindIs "float64" . }}{{ int64 . | quote }}
{{- else }}{{ toString . | quote }}{{ end }}
{{- end }}

{{/* "true" if the release was first installed with the defaults for Redis clients. An upgrade keeps what it had. */}}
{{- define "lockstep.isNew" -}}
{{- $kept := lookup "v1" "ConfigMap" .Release.Namespace (include "lockstep.name" .) }}
{{- if $kept }}{{ eq (get $kept.data "clientDefaults") "true" }}{{ else }}{{ .Release.IsInstall }}{{ end }}
{{- end }}

{{/* The options of lockstepd with those defaults, as YAML. */}}
{{- define "lockstep.options" -}}
{{- $options := deepCopy (.Values.options | default dict) }}
{{- if eq (include "lockstep.isNew" .) "true" }}
{{- if not (or (hasKey $options "standalone") (hasKey $options "redirect")) }}{{ $_ := set $options "standalone" true }}{{ end }}
{{- if not (hasKey $options "sentinel-port") }}{{ $_ := set $options "sentinel-port" 26379 }}{{ end }}
{{- end }}
{{- toYaml $options }}
{{- end }}

{{/* Empty if there is none. */}}
{{- define "lockstep.sentinelPort" -}}
{{- with get (include "lockstep.options" . | fromYaml) "sentinel-port" | int }}{{ . }}{{ end }}
{{- end }}

{{- define "lockstep.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "lockstep.labels" -}}
{{ include "lockstep.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}
