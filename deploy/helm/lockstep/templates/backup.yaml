{{- with .Values.backup }}{{ if or .repository .claimName }}
{{- if and .repository (or .claimName (not (hasPrefix "s3://" .repository))) }}
{{- fail "give either backup.repository, which is s3://BUCKET/PREFIX/, or backup.claimName" }}
{{- end }}
{{- $repository := .repository | default "/backup/repository" }}
{{- $start := list "lockstep" "autobackup" $repository }}
{{- $command := concat $start (include "lockstep.arguments" .options | fromYamlArray) }}
{{- /* The pod is not ready while backups fail. A restart would not mend that, so there is no liveness probe. */}}
{{- $probe := dict "exec" (dict "command" (concat $start (list "--status" "--quick"))) "periodSeconds" 20 "timeoutSeconds" 15 }}
{{- include "lockstep.storageDeployment" (merge (dict "Role" "backup" "Settings" . "Command" $command "Readiness" $probe) $) }}
{{- end }}{{ end }}
