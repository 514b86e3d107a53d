{{/* The option tier-size; empty without tiering. A tenth of the volume stays free: a file system needs room of its own,
and the kubelet evicts a pod whose emptyDir exceeds its limit. */}}
{{- define "lockstep.tierSize" -}}
{{- with (.Values.tiering).size }}
{{- if not (regexMatch "^[1-9][0-9]{0,5}([.][0-9]{1,3})?[GT]i?$" (toString .)) }}
{{- fail (printf "tiering.size is a quantity in G, Gi, T or Ti, such as 100Gi, not %v" .) }}
{{- end }}
{{- mul (div (include "lockstep.bytes" .) 10) 9 }}
{{- end }}
{{- end }}

{{/* The source of a volume with .className and .size that is deleted with its pod, as JSON. */}}
{{- define "lockstep.ephemeralVolume" -}}
{{- $spec := dict "accessModes" (list "ReadWriteOnce") "storageClassName" (toString .className)
      "resources" (dict "requests" (dict "storage" .size)) }}
{{- toJson (dict "ephemeral" (dict "volumeClaimTemplate" (dict "spec" $spec))) }}
{{- end }}

{{/* The source of a node's scratch volume, as YAML. */}}
{{- define "lockstep.tierVolume" -}}
{{- with .Values.tiering }}
{{- if .className }}{{ include "lockstep.ephemeralVolume" . | fromJson | toYaml }}{{ else }}emptyDir: {sizeLimit: {{ .size }}}{{ end }}
{{- end }}
{{- end }}

{{/* The source of $TMPDIR for backups and restores, as JSON; empty if an emptyDir without a limit will do. They keep a
scratch file there as a node does, and copies of a backup, so they get twice a node's volume. */}}
{{- define "lockstep.toolVolume" -}}
{{- with .Values.tiering }}{{ if and .size .className }}
{{- $size := mul 2 (include "lockstep.bytes" .size) | toString }}
{{- include "lockstep.ephemeralVolume" (dict "className" .className "size" $size) }}
{{- end }}{{ end }}
{{- end }}

{{/* The resources of a node, as YAML. The scheduler ignores the limit of an emptyDir, so the pod requests that space. */}}
{{- define "lockstep.nodeResources" -}}
{{- $resources := .Values.resources }}
{{- if and (.Values.tiering).size (not .Values.tiering.className) }}
{{- $size := .Values.tiering.size }}
{{- $resources = deepCopy ($resources | default dict) }}
{{- with get ($resources.limits | default dict) "ephemeral-storage" }}
{{- if lt (include "lockstep.bytes" . | int64) (include "lockstep.bytes" $size | int64) }}
{{- fail "the scratch volume counts as ephemeral-storage: raise that limit in resources to tiering.size, or set tiering.className" }}
{{- end }}
{{- end }}
{{- $_ := set $resources "requests" (merge ($resources.requests | default dict) (dict "ephemeral-storage" $size)) }}
{{- end }}
{{- toYaml $resources }}
{{- end }}
