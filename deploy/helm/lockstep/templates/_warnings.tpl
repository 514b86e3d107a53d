{{/* A line for each value that has no effect. It shows only names, since a value may be a password. */}}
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
{{- end }}
