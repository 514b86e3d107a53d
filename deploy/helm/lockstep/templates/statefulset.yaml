{{- range $shard := until (include "lockstep.shards" . | int) }}
{{- with set (omit $ "Shard") "Shard" $shard }}
{{- if .Shard }}
---
{{- end }}
{{- $name := include "lockstep.shardName" . }}
{{- $founders := include "lockstep.founders" . | fromYaml }}
{{- $tierSize := include "lockstep.tierSize" . }}
{{- $idsAbove := ternary (get (.Values.shardIdsAbove | default dict) (printf "shard-%d" .Shard)) .Values.idsAbove (gt .Shard 0) | int }}
{{- /* A restored shard has no founders: all its empty pods join. */}}
{{- $isRestored := or (.Values.restore).from ((lookup "v1" "ConfigMap" .Release.Namespace $name).data).restored }}
{{- if not .Shard }}{{ include "lockstep.warnings" . | replace "\n" "\n# " }}{{ end }}
# Read when a pod begins with an empty volume. It is not in the pods' template, so that no node restarts when it changes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
data:
  idsAbove: {{ empty $isRestored | ternary 0 .Values.initialNodes | max $idsAbove | quote }}
  # The next upgrade or rollback reads the rest.
  clientDefaults: {{ include "lockstep.isNew" . | quote }}
  {{- if $isRestored }}
  restored: "true"
  {{- end }}
  {{- if not .Shard }}{{ include "lockstep.revision" . | nindent 2 }}{{ end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No node of a new cluster is ready before a majority runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "lockstep.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "lockstep.selector" . | nindent 8 }}
        {{- if include "lockstep.redirectPort" . }}
        {{- include "lockstep.clusterSelector" . | nindent 8 }}
        {{- end }}
        {{- include "lockstep.podLabels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- include "lockstep.strings" . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ kindIs "invalid" .Values.stopWaitSeconds | ternary 3600 .Values.stopWaitSeconds | max 1 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 7379
        runAsGroup: 7379
        fsGroup: 7379
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ .Values.antiAffinityTopologyKey }}
              labelSelector:
                matchLabels: {{- include "lockstep.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ .Values.antiAffinityTopologyKey }}
                labelSelector:
                  matchLabels: {{- include "lockstep.selector" . | nindent 20 }}
          {{- end }}
      {{- if ne (toString .Values.zoneSpread) "none" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq (toString .Values.zoneSpread) "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{- include "lockstep.selector" . | nindent 14 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: lockstep
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          command:
            - sh
            - -euc
            - |
              {{- if (.Values.password).secretName }}
              case $LOCKSTEPD_REQUIREPASS in
              *[![:space:]]*) ;;
              *) echo "The key {{ .Values.password.key }} of the secret {{ .Values.password.secretName }} is empty: store a password in it." >&2; exit 78 ;;
              esac
              {{- end }}
              {{- if $tierSize }}
              if ! lockstepd --help | grep -q -e --tier-dir; then
                  echo "Tiering needs an image of 0.6.0 or later: upgrade the image, or clear tiering.size." >&2; exit 78
              fi
              {{- end }}
              # The id with which a volume begins. One that the cluster gives later is in /data/node/spare-id, and overrides it.
              if [ ! -e /data/id ]; then
                  echo $((IDS_ABOVE + ${POD_NAME##*-}{{ if gt (int $founders.stride) 1 }} * {{ $founders.stride }}{{ end }} + {{ $founders.first }})) >/data/id.new
                  mv /data/id.new /data/id
              fi
              LOCKSTEPD_ID=$(cat /data/id)
              if [ "$LOCKSTEPD_ID" -le "$INITIAL_NODES" ]; then
                  export LOCKSTEPD_ID LOCKSTEPD_MEMBER="$MEMBERS"{{ if .Shard }} LOCKSTEPD_SHARD_OF="$SHARD_OF"{{ end }}
              else
                  export LOCKSTEPD_ID LOCKSTEPD_JOIN="$JOIN"
              fi
              # With this option, a pod that has lost its volume rejoins. Images before 0.4.0 lack it.
              if lockstepd --help | grep -q -e --spare; then
                  export LOCKSTEPD_SPARE="${LOCKSTEPD_SPARE-$SPARE}"
              fi
              # With this one, pods with empty volumes found no second cluster. Images before 0.5.0 lack it.
              if lockstepd --help | grep -q -e --wait-for-init; then
                  export LOCKSTEPD_WAIT_FOR_INIT="${LOCKSTEPD_WAIT_FOR_INIT-yes}"
              fi
              # Images up to 0.6.0 lack these options. A label has at most 64 characters, and the name of a Kubernetes node 253.
              if lockstepd --help | grep -q -e --host-name; then
                  if [ ${#POD_HOST} -gt 64 ]; then POD_HOST=$(printf %.53s-%s "$POD_HOST" "$(echo "$POD_HOST" | cksum | cut -d' ' -f1)"); fi
                  export LOCKSTEPD_HOST_NAME="${LOCKSTEPD_HOST_NAME-$POD_HOST}"
                  export LOCKSTEPD_AVAILABILITY_ZONE="${LOCKSTEPD_AVAILABILITY_ZONE-$POD_ZONE}"
              fi
              exec lockstep-start
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_HOST
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            {{- /* Kubernetes 1.35 copies this label from the pod's node. Without the label, the variable is empty. */}}
            - name: POD_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: IDS_ABOVE
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: idsAbove}}
            - {name: INITIAL_NODES, value: {{ quote $founders.count }}}
            - name: MEMBERS
              value: |
                {{- $founders.members | trim | nindent 16 }}
            {{- /* Not a name of this pod, which would then ask itself. Another region's chart may be too old for -ready. */}}
            - {name: JOIN, value: "{{ $name }}-{{ with .Values.joinNamespace }}nodes.{{ . }}{{ else }}ready.{{ .Release.Namespace }}{{ end }}.svc:7379"}
            - {name: SPARE, value: "$(POD_NAME).{{ $name }}-nodes.{{ .Release.Namespace }}.svc:7379{{ with .Values.region }} {{ . }}{{ end }}"}
            {{- if .Shard }}
            - {name: SHARD_OF, value: "{{ include "lockstep.name" . }}.{{ .Release.Namespace }}.svc:7379"}
            {{- end }}
            {{- $namespaces := concat (list .Release.Namespace .Values.joinNamespace) (.Values.otherRegions | default list) }}
            - {name: READY_SERVICES, value: "{{ range compact $namespaces | uniq }}{{ $name }}-ready.{{ . }}.svc {{ end }}"}
            {{- /* Independent of `replicas`, so that scaling restarts no pod. Certificates need not name the services -ready. */}}
            - {name: PEERS, value: "{{ range until 3 }}{{ $name }}-{{ . }}.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc:7379,{{ end }}{{ $name }}-ready.{{ compact $namespaces | uniq | join (printf ".svc:7379,%s-ready." $name) }}.svc:7379"}
            - {name: LOCKSTEP_LAUNCHER, value: kubernetes} # warnings then advise no systemctl
            {{- /* Server-side apply refuses a variable that is listed twice. */}}
            {{- $options := dict "dir" "/data/node" "bind" "* -::*" "health-port" "8379" "health-tls" "no" }}
            {{- range $option, $value := include "lockstep.options" . | fromYaml }}{{ $_ := set $options $option $value }}{{ end }}
            {{- with $tierSize }}{{ $options = merge $options (dict "tier-dir" "/tier/node" "tier-size" .) }}{{ end }}
            {{- range $option, $value := $options }}
            - {name: {{ include "lockstep.variable" $option }}, value: {{ quote $value }}}
            {{- end }}
            {{- with .Values.password }}{{ if .secretName }}
            - name: LOCKSTEPD_REQUIREPASS
              valueFrom: {secretKeyRef: {name: {{ .secretName }}, key: {{ .key }}}}
            - name: LOCKSTEP_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ .secretName }}, key: {{ .key }}}}
            {{- else }}{{ include "lockstep.passwordOption" $ | nindent 12 }}
            {{- end }}{{ end }}
            {{- if .Values.tls.enabled }}
            - {name: LOCKSTEPD_TLS_PORT, value: "7379"}
            - {name: LOCKSTEPD_TLS_CERT_FILE, value: /tls/tls.crt}
            - {name: LOCKSTEPD_TLS_KEY_FILE, value: /tls/tls.key}
            - {name: LOCKSTEPD_TLS_CA_CERT_FILE, value: /tls/ca.crt}
            # for `kubectl exec POD -- lockstep`
            - {name: LOCKSTEP_ADDR, value: "$(POD_NAME).{{ $name }}-nodes.{{ .Release.Namespace }}.svc:7379"}
            - {name: LOCKSTEP_CERT, value: /tls/tls.crt}
            - {name: LOCKSTEP_KEY, value: /tls/tls.key}
            - {name: LOCKSTEP_CACERT, value: /tls/ca.crt}
            {{- end }}
          ports:
            - {name: redis, containerPort: 7379}
            - {name: nodes, containerPort: 17379}
            - {name: health, containerPort: 8379}
            {{- with include "lockstep.sentinelPort" . }}
            - {name: sentinel, containerPort: {{ . }}}
            {{- end }}
            {{- with include "lockstep.redirectPort" . }}
            - {name: redirect, containerPort: {{ . }}}
            {{- end }}
            {{- with include "lockstep.memcachedPort" . }}
            - {name: memcached, containerPort: {{ . }}}
            {{- end }}
          # With the policy Parallel, a rolling update deletes a pod although another one is down, and ignores the disruption
          # budget. So the pod itself must wait.
          lifecycle:
            preStop:
              exec:
                command:
                  - bash
                  - -c
                  - |
                    {{- .Files.Get "files/pre-stop.sh" | trim | nindent 20 }}
          # /live is closed while a node reads its log, which may take minutes.
          startupProbe:
            httpGet: {path: /live, port: health}
            periodSeconds: 1
            failureThreshold: 1800
          # The grace period is short: a node that hangs helps no majority, even if the hook can't tell.
          livenessProbe:
            httpGet: {path: /live, port: health}
            periodSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: {path: /ready, port: health}
            periodSeconds: 1
            failureThreshold: 2
          resources: {{- include "lockstep.nodeResources" . | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            {{- if $tierSize }}
            - {name: tier, mountPath: /tier}
            {{- end }}
            {{- if (.Values.password).secretName }}
            - {name: password, mountPath: /password, readOnly: true}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - name: tmp # for the configuration, which may hold the password
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        {{- if $tierSize }}
        - name: tier
          {{- include "lockstep.tierVolume" . | nindent 10 }}
        {{- end }}
        {{- with .Values.password }}{{ if .secretName }}
        - name: password
          secret: {secretName: {{ .secretName }}, defaultMode: 0440, items: [{key: {{ .key }}, path: password}]}
        {{- end }}{{ end }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ .Values.tls.secretName }}, defaultMode: 0440}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "lockstep.claimSpec" . | nindent 8 }}
{{- end }}
{{- end }}
