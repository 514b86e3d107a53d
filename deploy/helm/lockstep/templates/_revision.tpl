{{/* What the checks compare between the running revision and the next one, as YAML. The first ConfigMap records it. */}}
{{- define "lockstep.revision" -}}
{{- $options := include "lockstep.options" . | fromYaml }}
{{- /* A stopped release remembers how many pods its members need. */}}
{{- $replicas := int .Values.replicas }}
{{- if (.Values.restore).from }}{{ $replicas = 1 }}
{{- else if not $replicas }}{{ $replicas = int (include "lockstep.currentRevision" . | fromYaml).replicas }}{{ end -}}
replicas: {{ quote $replicas }}
stopped: {{ eq (int .Values.replicas) 0 | quote }}
shards: {{ include "lockstep.shards" . | quote }}
together: {{ .Values.together | default list | sortAlpha | toJson | quote }}
storage: "{{ include "lockstep.bytes" .Values.storage.size }} {{ .Values.storage.className }}"
tls: {{ not (empty .Values.tls.enabled) | quote }}
{{- with .Values.password | default dict }}{{ if .secretName }}
{{- $_ := set $options "requirepass" (print .secretName "/" .key) }}
{{- end }}{{ end }}
{{ include "lockstep.optionFacts" (dict "Files" .Files "Options" $options) }}
{{- end }}

{{/* The facts that come from .Options. For a secret, requirepass is its name and key. */}}
{{- define "lockstep.optionFacts" -}}
{{- $lines := list }}
{{- range $option, $_ := .Files.Get "files/cluster-options.yaml" | fromYaml }}
{{- with get $.Options $option }}{{ $lines = append $lines (print $option " " .) }}{{ end }}
{{- end -}}
options: {{ join "\n" $lines | quote }}
password: "{{ with .Options.requirepass }}{{ sha256sum . | trunc 8 }}{{ end }}"
{{- end }}

{{/* The variables of a StatefulSet's nodes, as YAML. Those of options have the option's name. */}}
{{- define "lockstep.settingsOf" -}}
{{- range (first .spec.template.spec.containers).env }}
{{- $name := hasPrefix "LOCKSTEPD_" .name | ternary (trimPrefix "LOCKSTEPD_" .name | lower | replace "_" "-") .name }}
{{ $name }}: {{ with (.valueFrom).secretKeyRef }}"{{ .name }}/{{ .key }}"{{ else }}{{ toJson (.value | default "") }}{{ end }}
{{- end }}
{{- end }}

{{/* The same facts about the running revision; none if the chart is only rendered. The StatefulSets override the record,
since older charts kept none, and kubectl may have scaled them. */}}
{{- define "lockstep.currentRevision" -}}
{{- $record := (lookup "v1" "ConfigMap" .Release.Namespace (include "lockstep.name" .)).data | default dict }}
{{- $facts := omit $record "idsAbove" "clientDefaults" "restored" }}
{{- range $shard := until 64 }}
{{- $set := lookup "apps/v1" "StatefulSet" $.Release.Namespace (include "lockstep.shardName" (set (omit $ "Shard") "Shard" $shard)) }}
{{- if not $set }}{{ break }}{{ end }}
{{- $_ := set $facts "shards" (max (add1 $shard) (int $facts.shards) | toString) }}
{{- $_ := set $facts "replicas" (max $set.spec.replicas (int $facts.replicas) | toString) }}
{{- if not $shard }}
{{- $settings := include "lockstep.settingsOf" $set | fromYaml }}
{{- $_ := set $facts "stopped" (empty $set.spec.replicas | toString) }}
{{- $_ := set $facts "tls" (hasKey $settings "LOCKSTEP_CERT" | toString) }}
{{- $_ := mergeOverwrite $facts (include "lockstep.optionFacts" (dict "Files" $.Files "Options" $settings) | fromYaml) }}
{{- end }}
{{- end }}
{{- if eq (toString $facts.replicas) "0" }}
{{- range include "lockstep.claims" . | fromYamlArray }}
{{- $_ := set $facts "replicas" (max (add1 .number) (int $facts.replicas) | toString) }}
{{- end }}
{{- end }}
{{- toYaml $facts }}
{{- end }}

{{/* The existing claims of the release's nodes, as a YAML list. isWanted: a pod of this revision would mount it. */}}
{{- define "lockstep.claims" -}}
{{- $pattern := printf "^data-(?:%s|%s([0-9]+))-([0-9]+)$" (include "lockstep.name" .) (include "lockstep.shardStem" .) }}
{{- range get (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "") "items" | default list }}
{{- if and (regexMatch $pattern .metadata.name) (not .metadata.deletionTimestamp) }}
{{- $shard := regexReplaceAll $pattern .metadata.name "${1}" | atoi }}
{{- $number := regexReplaceAll $pattern .metadata.name "${2}" | atoi }}
- name: {{ .metadata.name }}
  shard: {{ $shard }}
  number: {{ $number }}
  size: {{ quote .spec.resources.requests.storage }}
  capacity: {{ ((.status).capacity).storage | default .spec.resources.requests.storage | quote }}
  isWanted: {{ and (lt $shard (include "lockstep.shards" $ | int)) (lt $number (int $.Values.replicas)) }}
{{- end }}
{{- end }}
{{- end }}

{{/* A quantity of Kubernetes as a number, so that 1Gi equals 1024Mi. */}}
{{- define "lockstep.bytes" -}}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15
      "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 }}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) }}
{{- $bytes := mulf (trimSuffix $unit (toString .) | float64) (get $units $unit | default 0) | int64 }}
{{- if le $bytes 0 }}{{ fail (printf "storage.size is a quantity such as 10Gi, not %v" .) }}{{ end }}
{{- $bytes }}
{{- end }}
