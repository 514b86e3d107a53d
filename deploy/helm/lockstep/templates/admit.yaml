{{- /* It is no hook: with --wait, hooks come when all pods are ready, and new pods are not before this. */}}
{{- if and (int .Values.replicas) (not (and .Values.joinNamespace .Release.IsInstall)) }}
{{- $together := list }}
{{- range .Values.together }}{{ $together = concat $together (list "--together" .) }}{{ end }}
{{- /* While the Job waits for a cluster that is down, its pod must not look like the one that works. */}}
{{- $probe := dict "exec" (dict "command" (list "lockstep" "cli" "PING")) "periodSeconds" 20 "timeoutSeconds" 5 }}
{{- $job := dict "Script" "admit" "Variables" (dict "TOGETHER" $together) "Container" (dict "readinessProbe" $probe) }}
{{- include "lockstep.job" (set (omit . "Job") "Job" $job) }}
{{- end }}
