{{- /* Refuses values that can't work, or that the existing objects can't follow. It renders nothing. */}}
{{- $new := include "lockstep.revision" . | fromYaml }}
{{- $old := include "lockstep.currentRevision" . | fromYaml }}
{{- $options := include "lockstep.options" . | fromYaml }}
{{- $claims := include "lockstep.claims" . | fromYamlArray }}

{{- if and .Values.joinNamespace (not .Values.region) }}{{ fail "joinNamespace needs region" }}{{ end }}
{{- if and .Values.tls.clientSecretName (eq .Values.tls.clientSecretName .Values.tls.secretName) }}
{{- fail "tls.clientSecretName needs a certificate of its own: with the key of the nodes, a pod can act as a node" }}
{{- end }}
{{- if not (regexMatch "^([0-9]|1[0-5])$" (toString .Values.replicas)) }}{{ fail "replicas is a number from 0 to 15" }}{{ end }}
{{- if not (or .Values.joinNamespace (regexMatch "^([1-9]|1[0-5])$" (toString .Values.initialNodes))) }}
{{- fail "initialNodes is a number from 1 to 15" }}
{{- end }}
{{- if not (has (.Values.zoneSpread | default "preferred") (list "preferred" "required" "none")) }}
{{- fail "zoneSpread is preferred, required or none" }}
{{- end }}
{{- range list "id" "member" "join" "shard-of" }}
{{- if hasKey $options . }}{{ fail (printf "remove options.%s: the chart sets it for each pod" .) }}{{ end }}
{{- end }}
{{- range list "tier-dir" "tier-size" }}
{{- if hasKey $options . }}{{ fail (printf "remove options.%s, and set tiering.size: the chart then gives each node a scratch volume" .) }}{{ end }}
{{- end }}
{{- range $option, $port := dict (.Values.tls.enabled | empty | ternary "port" "tls-port") "7379" "peer-port" "17379" "health-port" "8379" }}
{{- if ne (get $options $option | default $port) $port }}
{{- fail (printf "remove options.%s: the chart's services and probes use port %s" $option $port) }}
{{- end }}
{{- end }}
{{- with include "lockstep.memcachedPort" . }}
{{- if has . (list "7379" "8379" "17379" (include "lockstep.sentinelPort" $) (include "lockstep.redirectPort" $)) }}
{{- fail (printf "the nodes use port %s already: choose another memcached.port, such as 11211" .) }}
{{- end }}
{{- end }}

{{- /* The last pod of the last shard has the longest name. A restore gives an address to the first pods. */}}
{{- with max .Values.replicas (empty (.Values.restore).from | ternary 0 1) }}
{{- $limit := empty $.Values.region | ternary 119 110 }}
{{- range $shard := list 0 (sub (int $new.shards) 1) }}
{{- $set := include "lockstep.shardName" (set (omit $ "Shard") "Shard" $shard) }}
{{- $host := printf "%s-%d.%s-nodes.%s.svc" $set (sub (max $.Values.replicas 1) 1) $set $.Release.Namespace }}
{{- if gt (len $host) $limit }}
{{- fail (printf "the host name %s has %d bytes, and lockstepd allows %d. Use a shorter name for the release or the namespace" $host (len $host) $limit) }}
{{- end }}
{{- end }}
{{- end }}

{{- if $old.shards }}
{{- if and (ne $old.tls $new.tls) (eq $old.stopped "false") (eq $new.stopped "false") }}
{{- fail "tls.enabled can't change while pods run, since old and new pods would not connect. First stop them with replicas=0" }}
{{- end }}
{{- if and $old.together (ne $old.shards "1") (ne $new.shards "1") (ne (toString $old.together) $new.together) }}
{{- fail (printf "together was fixed when the second shard was added: keep %s" $old.together) }}
{{- end }}
{{- if gt (int $new.shards) (int $old.shards) }}{{ include "lockstep.checkFounders" . }}{{ end }}
{{- end }}

{{- if and .Release.IsInstall (int .Values.replicas) }}
{{- range $claims }}{{ if not .isWanted }}
{{- fail (printf "an earlier release has left the claim %s, which would get no pod. Give the shards and replicas of that release, or delete the claim if its node was removed" .name) }}
{{- end }}{{ end }}
{{- end }}

{{- $bytes := include "lockstep.bytes" .Values.storage.size | int64 }}
{{- $resized := list }}
{{- $isNewSize := ne (toString $old.storage) $new.storage }}
{{- range $shard := until (int $new.shards) }}
{{- $context := set (omit $ "Shard") "Shard" $shard }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace (include "lockstep.shardName" $context) }}
{{- $settings := include "lockstep.settingsOf" . | fromYaml }}
{{- $founders := include "lockstep.founders" $context | fromYaml }}
{{- $addresses := regexFindAll "\\S+:7379" $settings.MEMBERS -1 }}
{{- if or (ne (int $settings.INITIAL_NODES) (int $founders.count))
      (and $founders.count (not (deepEqual $addresses (regexFindAll "\\S+:7379" $founders.members -1)))) }}
{{- fail (printf "initialNodes, joinNamespace and shardRegions say which pods have founded %s, and can't change. To scale, set replicas" .metadata.name) }}
{{- end }}
{{- $region := regexFind " .*" ($settings.SPARE | default "") | trim }}
{{- if and $region (ne $region (toString $.Values.region)) }}{{ fail (printf "region can't change: keep %s" $region) }}{{ end }}
{{- range $option, $default := dict "dir" "/data/node" "cluster-name" "lockstep" "clock-rate-error-ppm" "10000" "heartbeat-ms" "0" }}
{{- $value := get $settings $option | default $default }}
{{- if ne (get $options $option | default $default) $value }}
{{- fail (printf "options.%s was fixed when the cluster was founded: keep %s" $option $value) }}
{{- end }}
{{- end }}

{{- $template := (first .spec.volumeClaimTemplates).spec }}
{{- $size := $template.resources.requests.storage }}
{{- if ne ($template.storageClassName | default "") ($.Values.storage.className | default "") }}
{{- fail (printf "storage.className can't change: keep %q, or restore a backup into a new release" ($template.storageClassName | default "")) }}
{{- else if lt $bytes (include "lockstep.bytes" $size | int64) }}
{{- fail (printf "storage.size can't shrink: keep %s, or restore a backup into a new release" $size) }}
{{- else if gt $bytes (include "lockstep.bytes" $size | int64) }}
{{- $resized = append $resized .metadata.name }}
{{- else }}
{{- $isNewSize = false }}
{{- end }}
{{- end }}
{{- end }}

{{- $steps := list }}
{{- range $claims }}
{{- if and (or $resized $isNewSize) (or .isWanted (eq $new.stopped "true")) (gt $bytes (include "lockstep.bytes" .size | int64)) }}
{{- $patch := dict "spec" (dict "resources" (dict "requests" (dict "storage" $.Values.storage.size))) }}
{{- $steps = append $steps (printf "kubectl patch pvc -n %s %s -p '%s'" $.Release.Namespace .name (toJson $patch)) }}
{{- end }}
{{- end }}
{{- with $resized }}
{{- $steps = append $steps (printf "kubectl delete statefulset -n %s --cascade=orphan %s" $.Release.Namespace (join " " .)) }}
{{- end }}
{{- with $steps }}
{{- fail (printf "Helm can't apply storage.size to existing volumes. Run these commands, which stop no pod, then repeat this one:\n    %s" (join "\n    " .)) }}
{{- end }}
