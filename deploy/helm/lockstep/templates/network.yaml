{{- if .Values.networkPolicy }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "lockstep.name" . }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  podSelector:
    {{- include "lockstep.allNodes" . | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: redis
        - port: health
        {{- with include "lockstep.sentinelPort" . }}
        - port: sentinel
        {{- end }}
        {{- if include "lockstep.redirectPort" . }}
        - port: redirect
        {{- end }}
        {{- if include "lockstep.memcachedPort" . }}
        - port: memcached
        {{- end }}
    - ports:
        - port: nodes
      from:
        - podSelector:
            {{- include "lockstep.allNodes" . | nindent 12 }}
        {{- range .Values.otherRegions }}
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: {{ . | quote }}}
          podSelector:
            {{- include "lockstep.allNodes" $ | nindent 12 }}
        {{- end }}
{{- end }}
