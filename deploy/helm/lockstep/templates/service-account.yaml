{{- with .Values.serviceAccount }}
{{- if .create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "lockstep.serviceAccount" $ }}
  labels: {{- include "lockstep.labels" $ | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- include "lockstep.strings" . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false # the cloud's webhook mounts a token of its own
{{- else if .annotations }}
{{- fail "serviceAccount.annotations needs serviceAccount.create=true" }}
{{- end }}
{{- end }}
