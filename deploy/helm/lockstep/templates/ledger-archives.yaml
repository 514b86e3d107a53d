{{- $fields := list "name" "key" "db" "place" "claimName" "user" "secretName" "encryptionSecretName" "options" "resources" }}
{{- $names := list }}
{{- range .Values.ledgerArchives }}
{{- if not (kindIs "map" .) }}{{ fail "ledgerArchives is a list of entries with name, key, and place or claimName" }}{{ end }}
{{- include "lockstep.checkName" (dict "List" "ledgerArchives" "Name" .name) }}
{{- $which := printf "the ledger archive %s " .name }}
{{- if has .name $names }}{{ fail (print $which "is listed twice: give each entry its own name") }}{{ end }}
{{- $names = append $names .name }}
{{- /* A misspelled db or encryptionSecretName would archive another ledger, or write plain files. */}}
{{- range keys . }}
{{- if not (has . $fields) }}{{ fail (print $which "has the unknown field " . ": use " (join ", " $fields)) }}{{ end }}
{{- end }}
{{- if not (and .key (kindIs "string" .key)) }}
{{- fail (print $which "needs a key, the ledger's, as a string in quotes") }}
{{- end }}
{{- $db := .db | default 0 | toString }}
{{- if not (regexMatch "^[0-9]+$" $db) }}{{ fail (print $which "needs the number of a database as db") }}{{ end }}
{{- if or (eq (empty .place) (empty .claimName)) (and .place (not (regexMatch "^s3://[^/]" (toString .place)))) }}
{{- fail (print $which "needs either place, which is s3://BUCKET/PREFIX, or claimName") }}
{{- end }}
{{- include "lockstep.checkUser" (dict "Title" (trim $which) "Settings" .) }}
{{- $options := .options | default dict }}
{{- if not (kindIs "map" $options) }}{{ fail (print $which "needs a map as options, such as {interval: 10}") }}{{ end }}
{{- if hasKey $options "db" }}{{ fail (print $which "has db in its options: put it beside key") }}{{ end }}
{{- if or $options.once $options.adopt }}
{{- fail (print $which "can't have the options once and adopt, which are for a single run: see docs/guides/ledger-service.md") }}
{{- end }}

{{- $arguments := include "lockstep.arguments" (merge (dict "db" $db) $options) | fromYamlArray }}
{{- $place := .place | default (print "/ledger-archive/" .name) }}
{{- $command := concat (list "lockstep" "ledger" "archive") $arguments (list "--" .key $place) }}
{{- $settings := set (deepCopy .) "resources" (.resources | default $.Values.ledgerArchiveResources) }}
{{- $context := dict "Role" "ledger-archive" "Settings" $settings "Command" $command }}
{{- if .user }}{{ $_ := set $context "Login" (pick . "user" "secretName") }}{{ end }}
{{- include "lockstep.storageDeployment" (merge $context $) }}
{{- end }}
