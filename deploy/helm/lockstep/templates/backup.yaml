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
{{- $context := dict "Role" "backup" "Variables" $variables "Settings" . "Command" $command "Readiness" $probe
      "Scratch" (include "lockstep.toolVolume" $) }}

{{- include "lockstep.checkUser" (dict "Title" "backup" "Settings" .) }}
{{- if .user }}
{{- $_ := set $context "Login" (pick . "user" "secretName") }}
{{- else if include "lockstep.makesBackupUser" $ }}
{{- /* Regions share their users, and each release has a password of its own. */}}
{{- $user := print "lockstep-backup-pod" (empty $.Values.joinNamespace | ternary "" (print "-" $.Release.Namespace)) }}
{{- $secret := print (include "lockstep.name" $) "-backup-login" }}
{{- $password := ((lookup "v1" "Secret" $.Release.Namespace $secret).data).LOCKSTEP_PASSWORD | default "" | b64dec | default (randAlphaNum 40) }}
{{- $_ := set $context "Login" (dict "user" $user "secretName" $secret "checksum" (sha256sum $password | trunc 8)) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  labels: {{- include "lockstep.labels" $ | nindent 4 }}
data:
  LOCKSTEP_PASSWORD: {{ b64enc $password | quote }}
{{- if int $.Values.replicas }}
{{- $env := list (dict "name" "BACKUP_PASSWORD" "valueFrom" (dict "secretKeyRef" (dict "name" $secret "key" "LOCKSTEP_PASSWORD"))) }}
{{- include "lockstep.job" (set (omit $ "Job") "Job" (dict "Script" "login" "Variables" (dict "BACKUP_USER" $user) "Env" $env)) }}
{{- end }}
{{- end }}
{{- include "lockstep.storageDeployment" (merge $context $) }}
{{- end }}{{ end }}
