{{- /* The checks that need the cluster or the image: files/guard.sh. The others are in checks.yaml. */}}
{{- $new := include "lockstep.revision" . | fromYaml }}
{{- $old := include "lockstep.currentRevision" . | fromYaml }}

{{- /* The options to check, without those that depend on a node's own files or address. */}}
{{- $options := omit (include "lockstep.options" . | fromYaml) "include" "bind" "spare" "logfile" "audit-log" "pidfile"
      "unixsocket" "unixsocketperm" "tls-crl-file" "requirepass-file" }}
{{- $_ := set $options "dir" "/tmp/node" }}
{{- with include "lockstep.tierSize" . }}{{ $_ := merge $options (dict "tier-dir" "/tmp/tier" "tier-size" .) }}{{ end }}
{{- if .Values.tls.enabled }}
{{- $_ := merge $options (dict "tls-port" "7379" "tls-cert-file" "/tls/tls.crt" "tls-key-file" "/tls/tls.key" "tls-ca-cert-file" "/tls/ca.crt") }}
{{- end }}
{{- $env := list }}
{{- range $option, $value := $options }}
{{- $env = append $env (dict "name" (include "lockstep.variable" $option) "value" $value) }}
{{- end }}

{{- $reused := list }}
{{- range include "lockstep.claims" . | fromYamlArray }}
{{- $isNew := or (ge (int .shard) (int $old.shards)) (ge (int .number) (int $old.replicas)) }}
{{- if and $old .isWanted $isNew }}{{ $reused = append $reused (printf "%v/%s" .shard (trimPrefix "data-" .name)) }}{{ end }}
{{- end }}

{{- $defaults := list }}
{{- range $option, $value := .Files.Get "files/cluster-options.yaml" | fromYaml }}
{{- $defaults = append $defaults (trim (print $option " " $value)) }}
{{- end }}

{{- /* checks.yaml compares the storage with the StatefulSets, which may have been deleted in order to change it. */}}
{{- $upgrade := dict "CURRENT" (set $old "storage" $new.storage) "REUSED_CLAIMS" (join " " $reused) "REFUSAL" "" "AFTER_REFUSAL" "" }}
{{- $rollback := dict "CURRENT" dict "REUSED_CLAIMS" ""
      "REFUSAL" (empty (.Values.restore).from | ternary "" "that revision would stop the cluster and restore a backup.")
      "AFTER_REFUSAL" (printf "Helm now considers this rollback pending. Clear that: kubectl delete secret -n %s -l owner=helm,name=%s,status=pending-rollback" .Release.Namespace .Release.Name) }}
{{- range list (dict "Name" "guard" "Hook" "pre-upgrade" "Variables" $upgrade) (dict "Name" "guard-back" "Hook" "pre-rollback" "Variables" $rollback) }}
{{- $_ := merge .Variables (dict "DEFAULTS" (join "\n" $defaults) "STORAGE" $new.storage "TLS" $new.tls "PASSWORD_SOURCE" $new.password) }}
{{- $volumes := dict "/current" (dict "configMap" (dict "name" (include "lockstep.name" $) "optional" true)) }}
{{- include "lockstep.job" (set (omit $ "Job") "Job" (merge . (dict "Script" "guard" "Once" true "Env" $env "Volumes" $volumes))) }}
{{- end }}
