{{- range .Values.connectors }}
{{- include "lockstep.checkName" (dict "List" "connectors" "Name" .name) }}
{{- include "lockstep.checkUser" (dict "Title" (print "the connector " .name) "Settings" .) }}
{{- $login := empty .user | ternary (dict) (pick . "user" "secretName") }}
{{- $name := printf "%s-sync-%s" (include "lockstep.name" $) .name }}
{{- $config := printf "name %s\n%s\n" (replace "-" "_" .name) (required (printf "the connector %s needs a config" .name) .config | trim) }}
{{- /* Not the nodes' name: their services, disruption budget and network policy must not select these pods. */}}
{{- $selector := dict "app.kubernetes.io/name" (printf "%s-sync" $.Chart.Name) "app.kubernetes.io/instance" $.Release.Name "lockstep/connector" .name }}
{{- $labels := merge (dict) $selector (include "lockstep.labels" $ | fromYaml) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
data:
  sync.conf: {{ toJson $config }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  replicas: {{ ternary .replicas 1 (hasKey . "replicas") | int }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml $selector | nindent 8 }}
        {{- include "lockstep.podLabels" $ | nindent 8 }}
      annotations: {{- toYaml (merge (dict "checksum/config" (sha256sum $config)) (.podAnnotations | default dict)) | nindent 8 }}
    spec:
      {{- include "lockstep.clientPod" $ | nindent 6 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ $.Values.antiAffinityTopologyKey }}
                labelSelector:
                  matchLabels: {{- toYaml $selector | nindent 20 }}
      containers:
        - name: sync
          {{- include "lockstep.clientContainer" (set (omit $ "Login") "Login" $login) | nindent 10 }}
            {{- if not (contains `"name":"POD_IP"` (toJson .env)) }}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            {{- end }}
            {{- with .env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          # Secret options go through a pipe: they are in no argument and in no further file.
          command:
            - bash
            - -c
            - |
              case $POD_IP in *:*) host='[::]' ;; *) host=0.0.0.0 ;; esac
              exec lockstep-sync --metrics "$host:8479" --config <(cat /config/sync.conf; [ ! -e /secret/sync.conf ] || cat /secret/sync.conf)
          terminationMessagePolicy: FallbackToLogsOnError
          ports:
            - {name: metrics, containerPort: 8479}
          # /health fails while another system is down, which a restart does not mend.
          livenessProbe:
            httpGet: {path: /metrics, port: metrics}
            periodSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 2
          resources: {{- toYaml (.resources | default $.Values.connectorResources | default dict) | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /config, readOnly: true}
            {{- if .secretName }}
            - {name: secret, mountPath: /secret, readOnly: true}
            {{- end }}
            {{- if $.Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        {{- with .secretName }}
        - name: secret
          secret: {secretName: {{ . }}, defaultMode: 0440}
        {{- end }}
        {{- if $.Values.tls.enabled }}
        - {{- include "lockstep.clientTLSVolume" $ | nindent 10 }}
        {{- end }}
{{- end }}
