{{- with .Values.podMonitor }}{{ if .enabled }}
# The targets get the labels job and shard that deploy/prometheus/alerts.yml expects.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "lockstep.name" $ }}
  labels: {{- include "lockstep.strings" (merge (include "lockstep.labels" $ | fromYaml) (.labels | default dict)) | nindent 4 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ $.Release.Name }}
    matchExpressions:
      - key: app.kubernetes.io/name
        operator: In
        values:
          - {{ $.Chart.Name }}-sync
          {{- range $shard := until (include "lockstep.shards" $ | int) }}
          - {{ $.Chart.Name }}{{ include "lockstep.shardSuffix" (dict "Shard" $shard) }}
          {{- end }}
  podMetricsEndpoints:
    - port: health
      interval: {{ .interval | default "15s" }}
      relabelings:
        - {targetLabel: job, replacement: lockstep}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
        - {targetLabel: shard, replacement: first}
        - {targetLabel: shard, sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_name], regex: ".*-(shard-[0-9]+)"}
    {{- if $.Values.connectors }}
    - port: metrics
      interval: {{ .interval | default "15s" }}
      relabelings:
        - {targetLabel: job, replacement: lockstep-sync}
    {{- end }}
{{- end }}{{ end }}
