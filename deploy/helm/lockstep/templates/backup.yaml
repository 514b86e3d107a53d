{{- with .Values.backup }}{{ if or .repository .claimName }}
{{- if and .repository (or .claimName (not (hasPrefix "s3://" .repository))) }}
{{- fail "give either backup.repository, which is s3://BUCKET/PREFIX/, or backup.claimName" }}
{{- end }}
{{- $repository := .repository | default "/backup/repository" }}
{{- $start := list "lockstep" "autobackup" $repository }}
{{- $command := concat $start (include "lockstep.arguments" .options | fromYamlArray) }}
{{- /* The pod is not ready while backups fail. A restart would not mend that, so there is no liveness probe. */}}
{{- $probe := dict "exec" (dict "command" (concat $start (list "--status" "--quick"))) "periodSeconds" 20 "timeoutSeconds" 15 }}
{{- /* A rehearsal needs more memory, so only a new Deployment gets it by default, and then keeps it. Without access to the
cluster, as in `helm template`, a new one can't be told from an old one. A variable, since older images ignore that. */}}
{{- $deployments := lookup "apps/v1" "Deployment" $.Release.Namespace "" }}
{{- $rehearses := not (empty $deployments) }}
{{- range get $deployments "items" | default list }}
{{- if eq .metadata.name (print (include "lockstep.name" $) "-backup") }}
{{- $rehearses = contains "LOCKSTEP_REHEARSE_EVERY" (toJson .spec.template.spec.containers) }}
{{- end }}
{{- end }}
{{- $variables := ternary (dict "LOCKSTEP_REHEARSE_EVERY" "1d") (dict) $rehearses }}
{{- include "lockstep.storageDeployment" (merge (dict "Role" "backup" "Variables" $variables "Settings" . "Command" $command "Readiness" $probe) $) }}
{{- end }}{{ end }}
