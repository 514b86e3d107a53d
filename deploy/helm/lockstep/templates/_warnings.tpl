{{/* A line for each value that has no effect or is unsafe. It shows only names, since a value may be a password. */}}
{{- define "lockstep.warnings" -}}
{{- $known := .Files.Get "files/known-values.yaml" | fromYaml }}
{{- $unknown := list }}
{{- range $name, $value := .Values }}
{{- if not (hasKey $known $name) }}
{{- if and $value (kindIs "map" $value) }}
{{- range $field, $_ := $value }}{{ $unknown = append $unknown (print $name "." $field) }}{{ end }}
{{- else }}{{ $unknown = append $unknown $name }}{{ end }}
{{- else if get $known $name }}
{{- range kindIs "slice" $value | ternary $value (list $value) }}{{ if kindIs "map" . }}
{{- range $field, $_ := . }}
{{- if not (has $field (get $known $name)) }}{{ $unknown = append $unknown (print $name "." $field) }}{{ end }}
{{- end }}
{{- end }}{{ end }}
{{- end }}
{{- end }}
{{- range uniq $unknown }}
WARNING: the value {{ . }} is unknown, and has no effect.
{{- if regexMatch "(?i)auth|pass" . }} A password comes from the secret that password.secretName names.{{ end }}
{{- end }}
{{- if not (has .Values.antiAffinity (list "required" "preferred")) }}
WARNING: antiAffinity is neither required nor preferred, and counts as preferred.
{{- end }}
{{- with .Values.backup }}{{ if and (or .secretName .encryptionSecretName .options) (not (or .repository .claimName)) }}
WARNING: there are no backups without backup.repository or backup.claimName.
{{- end }}{{ end }}
{{- with .Values.tiering }}{{ if and .className (not .size) }}
WARNING: there is no tiering without tiering.size.
{{- end }}{{ end }}
{{- with .Values.memcached }}{{ if and (or .database .user .maxItemSize) (not (include "lockstep.memcachedPort" $)) }}
WARNING: there is no Memcached port without memcached.port.
{{- end }}{{ end }}
{{- include "lockstep.credentialWarnings" . }}
{{- end }}

{{/* Names the Deployments that get more than they need. */}}
{{- define "lockstep.credentialWarnings" -}}
{{- $clients := dict }}
{{- with .Values.backup }}{{ if or .repository .claimName }}
{{- $_ := set $clients "backup" (or .user (include "lockstep.makesBackupUser" $)) }}
{{- end }}{{ end }}
{{- range $list := list "connectors" "ledgerArchives" }}
{{- range $i, $entry := get $.Values $list | default list }}
{{- if kindIs "map" $entry }}{{ $_ := set $clients (printf "%s[%d]" $list $i) $entry.user }}{{ end }}
{{- end }}
{{- end }}
{{- range $name, $user := $clients }}{{ if and (not $user) (include "lockstep.hasPassword" $) }}
WARNING: the pod of {{ $name }} has the password of the user default, and can change all data. Set {{ $name }}.user.
{{- if eq $name "backup" }} With helm upgrade, backup.createUser=true makes one.{{ end }}
{{- end }}{{ end }}
{{- if and $clients .Values.tls.enabled (eq (include "lockstep.clientKeySecret" .) .Values.tls.secretName) }}
WARNING: the pods of {{ keys $clients | sortAlpha | join ", " }} have the key of the nodes, and can act as nodes. Set tls.clientSecretName.
{{- end }}
{{- end }}
