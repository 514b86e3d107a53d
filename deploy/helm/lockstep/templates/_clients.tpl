{{/* What the pods of all clients of the cluster have in their spec. */}}
{{- define "lockstep.clientPod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 4 }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 7379
  runAsGroup: 7379
  fsGroup: 7379
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 4 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 4 }}
{{- end }}
{{- end }}

{{/* The same for their containers. It ends within env. .Login, with user and secretName, replaces the user default. */}}
{{- define "lockstep.clientContainer" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - {name: LOCKSTEP_ADDR, value: "{{ include "lockstep.name" . }}.{{ .Release.Namespace }}.svc:7379"}
  {{- $password := .Values.password }}
  {{- with .Login }}
  {{- $password = dict "secretName" (toJson .secretName) "key" "LOCKSTEP_PASSWORD" }}
  - {name: LOCKSTEP_USER, value: {{ quote .user }}}
  {{- end }}
  {{- with $password }}{{ if .secretName }}
  - name: LOCKSTEP_PASSWORD
    valueFrom: {secretKeyRef: {name: {{ .secretName }}, key: {{ .key }}}}
  {{- else }}{{ include "lockstep.passwordOption" $ | nindent 2 }}
  {{- end }}{{ end }}
  {{- if .Values.tls.enabled }}
  - {name: LOCKSTEP_CERT, value: /tls/tls.crt}
  - {name: LOCKSTEP_KEY, value: /tls/tls.key}
  - {name: LOCKSTEP_CACERT, value: /tls/ca.crt}
  {{- end }}
{{- end }}
