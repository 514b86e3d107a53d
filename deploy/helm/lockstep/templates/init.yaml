{{- /* An upgrade founds nothing, unless it mends an installation whose Job has not succeeded. */}}
{{- $isDue := or .Release.IsInstall (eq (include "lockstep.jobState" (set (omit . "Script") "Script" "init")) "unfinished") }}
{{- if and $isDue (not .Values.joinNamespace) (not (.Values.restore).from) (ne (toString .Values.init) "false") }}
{{- if .Release.IsInstall }}{{ include "lockstep.checkFounders" . }}{{ end }}
{{- /* It is no hook: with --wait, hooks come when all pods are ready. */}}
{{- include "lockstep.job" (set (omit . "Job") "Job" (dict "Script" "init")) }}
{{- end }}
