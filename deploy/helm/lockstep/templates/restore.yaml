{{- /* A restore is a revision of its own, without pods. So no pod can restore old data when it loses its volume later. */}}
{{- $state := include "lockstep.jobState" (set (omit . "Script") "Script" "restore") }}
{{- $restore := .Values.restore | default dict }}
{{- if not $restore.from }}
{{- if and (int .Values.replicas) (eq $state "unfinished") }}
{{- fail "the restore has not succeeded: wait for its Job, or read its log and correct the values of restore" }}
{{- end }}
{{- if and .Release.IsInstall (or $restore.claimName $restore.time) (ne (toString .Values.init) "false") }}
{{- fail "a restore needs restore.from" }}
{{- end }}
{{- else }}{{ with $restore }}
{{- if int $.Values.replicas }}
{{- fail "restore.from needs replicas=0. When the Job has succeeded, upgrade with restore.from=\"\" and the replicas that you want" }}
{{- end }}
{{- if eq (hasPrefix "s3://" .from) (not (empty .claimName)) }}
{{- fail "restore.from is either s3://BUCKET/PREFIX/, or a path in the volume of restore.claimName" }}
{{- end }}
{{- if or $.Values.joinNamespace $.Values.shardRegions }}
{{- fail "restore into the first region, without joinNamespace and shardRegions, and add the other regions afterwards" }}
{{- end }}
{{- range include "lockstep.claims" $ | fromYamlArray }}{{ if or .number (ne $state "unfinished") }}
{{- fail (printf "restore.from never replaces data, and the claim %s exists. Restore into a new release, or stop this one and delete its claims" .name) }}
{{- end }}{{ end }}

{{- $volumes := dict }}
{{- range $shard := until (include "lockstep.shards" $ | int) }}
{{- $context := set (omit $ "Shard") "Shard" $shard }}
{{- $claim := printf "data-%s-0" (include "lockstep.shardName" $context) }}
{{- $_ := set $volumes (printf "/volumes/%d" $shard) (dict "persistentVolumeClaim" (dict "claimName" $claim)) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $claim }}
  labels: {{- include "lockstep.selector" $context | nindent 4 }}
  annotations: # it outlives this revision
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec: {{- include "lockstep.claimSpec" $ | nindent 2 }}
{{- end }}

{{- $env := list (dict "name" "TMPDIR" "value" "/tmp") }}
{{- with include "lockstep.toolVolume" $ }}{{ $_ := set $volumes "/tmp" (fromJson .) }}{{ end }}
{{- $container := dict "resources" (.resources | default $.Values.resources | default dict) }}
{{- with .secretName }}{{ $_ := set $container "envFrom" (list (dict "secretRef" (dict "name" .))) }}{{ end }}
{{- with .claimName }}{{ $_ := set $volumes "/backup" (dict "persistentVolumeClaim" (dict "claimName" .)) }}{{ end }}
{{- with .encryptionSecretName }}
{{- $_ := set $volumes "/encryption" (dict "secret" (dict "secretName" . "defaultMode" 288)) }}
{{- $env = append $env (dict "name" "LOCKSTEP_ENCRYPTION_KEY_FILE" "value" "/encryption/backup.keys") }}
{{- end }}
{{- $variables := dict "FROM" (empty .claimName | ternary .from (print "/backup/" .from)) "TIME" (include "lockstep.value" (.time | default "")) }}
{{- include "lockstep.job" (set (omit $ "Job") "Job" (dict "Script" "restore" "Once" true "Offline" true "Variables" $variables "Env" $env
      "Volumes" $volumes "Container" $container "Account" (include "lockstep.serviceAccount" $))) }}
{{- end }}{{ end }}
