{{- if .Values.networkPolicy }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "lockstep.name" . }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "lockstep.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: redis
        - port: health
        {{- with include "lockstep.sentinelPort" . }}
        - port: sentinel
        {{- end }}
    - ports:
        - port: nodes
      from:
        - podSelector:
            matchLabels: {{- include "lockstep.selector" . | nindent 14 }}
{{- end }}
