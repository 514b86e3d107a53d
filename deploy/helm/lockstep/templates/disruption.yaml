{{- range $shard := until (include "lockstep.shards" . | int) }}
{{- with set (omit $ "Shard") "Shard" $shard }}
{{- if .Shard }}
---
{{- end }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "lockstep.shardName" . }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  # unhealthyPodEvictionPolicy keeps its default, IfHealthyBudget: a pod that is not ready may still vote, and without a
  # leader no pod is ready.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "lockstep.selector" . | nindent 6 }}
{{- end }}
{{- end }}
