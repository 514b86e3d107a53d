{{- if and .Values.joinNamespace (not .Values.region) }}{{ fail "joinNamespace needs region" }}{{ end }}
{{- range $shard := until (include "lockstep.shards" . | int) }}
{{- with set (omit $ "Shard") "Shard" $shard }}
{{- if .Shard }}
---
{{- end }}
{{- $name := include "lockstep.shardName" . }}
{{- /* The regions in which the shard begins. They take turns in ids, and $turn is this release's, or 0. */}}
{{- $listed := get (.Values.shardRegions | default dict) (printf "shard-%d" .Shard) }}
{{- $regions := $listed | default (list (dict "region" .Values.region "namespace" .Release.Namespace)) }}
{{- $turn := 0 }}
{{- range $i, $one := $regions }}
{{- if and $listed (not (and $one.region $one.namespace)) }}{{ fail "each entry of shardRegions needs region and namespace" }}{{ end }}
{{- if and (eq $one.namespace $.Release.Namespace) (or $listed (not $.Values.joinNamespace)) }}{{ $turn = add1 $i }}{{ end }}
{{- end }}
# Read when a pod begins with an empty volume. It is not in the pods' template, so that no node restarts when it changes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
data:
  idsAbove: {{ ternary (get (.Values.shardIdsAbove | default dict) (printf "shard-%d" .Shard) | default 0) .Values.idsAbove (gt .Shard 0) | quote }}
  clientDefaults: {{ include "lockstep.isNew" . | quote }} # read by the next helm upgrade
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
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.stopWaitSeconds | default 3600 | int }}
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
              # The id with which a volume begins. One that the cluster gives later is in /data/node/spare-id, and overrides it.
              if [ ! -e /data/id ]; then
                  echo $((IDS_ABOVE + ${POD_NAME##*-}{{ if $listed }} * {{ len $regions }}{{ end }} + {{ max $turn 1 }})) >/data/id.new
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
              exec lockstep-start
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: IDS_ABOVE
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: idsAbove}}
            - {name: INITIAL_NODES, value: {{ mul .Values.initialNodes (len $regions) (min $turn 1) | quote }}}
            - name: MEMBERS
              value: |
                {{- range $i := until (int .Values.initialNodes) }}
                {{- range $k, $one := $regions }}
                {{ add (mul $i (len $regions)) $k 1 }} {{ $name }}-{{ $i }}.{{ $name }}-nodes.{{ $one.namespace }}.svc:7379{{ with $one.region }} {{ . }}{{ end }}
                {{- end }}
                {{- end }}
            - {name: JOIN, value: "{{ $name }}-nodes.{{ .Values.joinNamespace | default .Release.Namespace }}.svc:7379"}
            - {name: SPARE, value: "$(POD_NAME).{{ $name }}-nodes.{{ .Release.Namespace }}.svc:7379{{ with .Values.region }} {{ . }}{{ end }}"}
            {{- if .Shard }}
            - {name: SHARD_OF, value: "{{ include "lockstep.name" . }}.{{ .Release.Namespace }}.svc:7379"}
            {{- end }}
            - {name: LOCKSTEP_LAUNCHER, value: kubernetes} # warnings then advise no systemctl
            {{- /* Server-side apply refuses a variable that is listed twice. */}}
            {{- $options := dict "dir" "/data/node" "bind" "0.0.0.0" "health-port" "8379" "health-tls" "no" }}
            {{- range $option, $value := include "lockstep.options" . | fromYaml }}{{ $_ := set $options $option $value }}{{ end }}
            {{- range $option, $value := $options }}
            - {name: LOCKSTEPD_{{ $option | upper | replace "-" "_" }}, value: {{ include "lockstep.value" $value }}}
            {{- end }}
            {{- with .Values.password }}{{ if .secretName }}
            - name: LOCKSTEPD_REQUIREPASS
              valueFrom: {secretKeyRef: {name: {{ .secretName }}, key: {{ .key }}}}
            - name: LOCKSTEP_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ .secretName }}, key: {{ .key }}}}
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
          # With the policy Parallel, a rolling update deletes a pod although another one is down, and ignores the disruption
          # budget. So a deleted pod serves on until the cluster can spare it, also while that can't be told. The pause
          # lets clients move away, and lets pods that are deleted together all pass the check.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - |
                    id=$(cat /data/node/spare-id 2>/dev/null || cat /data/id)
                    may_stop() { LOCKSTEP_PASSWORD=$1 lockstep status --may-stop "$id" >/dev/null 2>&1; }
                    is_spare() { lockstep cli --addr 127.0.0.1:7379 PING 2>&1 | grep -q 'Connection refused'; }
                    # The variable has the password of the pod's start, and the file follows the secret.
                    until may_stop "$(printf %s "${LOCKSTEP_PASSWORD-}")" || is_spare
                    {{- if (.Values.password).secretName }} || may_stop "$(cat /password/password)"{{ end }}; do sleep 1; done
                    sleep 3
          # /live is closed while a node reads its log, which may take minutes.
          startupProbe:
            httpGet: {path: /live, port: health}
            periodSeconds: 1
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /live, port: health}
            periodSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /ready, port: health}
            periodSeconds: 1
            failureThreshold: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            {{- if (.Values.password).secretName }}
            - {name: password, mountPath: /password, readOnly: true}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - name: tmp # for the configuration, which may hold the password
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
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
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
{{- end }}
{{- end }}
