{{/* The nodes with which a shard begins, as YAML:
  members  their member lines
  count    their highest id, or 0 if this release has none of them
  stride, first  pod N begins with the id N * stride + first */}}
{{- define "lockstep.founders" -}}
{{- $name := include "lockstep.shardName" . }}
{{- /* The regions in which the shard begins. They take turns in ids, and $turn is this release's, or 0. */}}
{{- $listed := get (.Values.shardRegions | default dict) (printf "shard-%d" .Shard) }}
{{- $regions := $listed | default (list (dict "region" .Values.region "namespace" .Release.Namespace)) }}
{{- $turn := 0 }}
{{- range $i, $one := $regions }}
{{- if and $listed (not (and $one.region $one.namespace)) }}{{ fail "each entry of shardRegions needs region and namespace" }}{{ end }}
{{- if and (eq $one.namespace $.Release.Namespace) (or $listed (not $.Values.joinNamespace)) }}{{ $turn = add1 $i }}{{ end }}
{{- end }}
count: {{ mul .Values.initialNodes (len $regions) (min $turn 1) }}
stride: {{ len $regions }}
first: {{ max $turn 1 }}
members: |
  {{- range $i := until (int .Values.initialNodes) }}
  {{- range $k, $one := $regions }}
  {{ add (mul $i (len $regions)) $k 1 }} {{ $name }}-{{ $i }}.{{ $name }}-nodes.{{ $one.namespace }}.svc:7379{{ with $one.region }} {{ . }}{{ end }}
  {{- end }}
  {{- end }}
{{- end }}

{{/* For a revision that founds a shard. */}}
{{- define "lockstep.checkFounders" -}}
{{- if and (int .Values.replicas) (lt (int .Values.replicas) (int .Values.initialNodes)) (not .Values.joinNamespace) }}
{{- fail (printf "a new cluster or shard needs all its initialNodes (%v), but replicas is %v. Raise replicas, or install with fewer initialNodes" .Values.initialNodes .Values.replicas) }}
{{- end }}
{{- end }}
