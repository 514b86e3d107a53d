{{- $name := include "lockstep.name" . }}
{{- /* An upgrade founds nothing, unless it mends an installation whose Job has not succeeded. */}}
{{- $isDue := .Release.IsInstall }}
{{- range get (lookup "batch/v1" "Job" .Release.Namespace "") "items" | default list }}
{{- if and (regexMatch (printf "^%s-init-[0-9]+$" $name) .metadata.name) (not (dig "status" "succeeded" 0 .)) }}{{ $isDue = true }}{{ end }}
{{- end }}
{{- if and $isDue (not .Values.joinNamespace) (ne (toString .Values.init) "false") }}
# Founds the cluster, unless a volume has its data. It is no hook: with --wait, hooks come when all pods are ready.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-init-{{ .Release.Revision }}
  annotations: # Argo CD renders every upgrade as an installation, and a Job's template is immutable
    argocd.argoproj.io/sync-options: Force=true,Replace=true
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  template:
    {{- include "lockstep.operatorPod" (set (omit . "Script") "Script" (include "lockstep.initScript" .)) | nindent 4 }}
{{- end }}
