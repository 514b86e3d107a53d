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

{{/* The same for their containers. */}}
{{- define "lockstep.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* A container that connects to the cluster. It ends within env. .Login, with user and secretName, replaces the user default. */}}
{{- define "lockstep.clientContainer" -}}
{{ include "lockstep.container" . }}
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
  {{- if or .Job (include "lockstep.clientKeySecret" .) }}
  - {name: LOCKSTEP_CERT, value: /tls/tls.crt}
  - {name: LOCKSTEP_KEY, value: /tls/tls.key}
  {{- end }}
  - {name: LOCKSTEP_CACERT, value: /tls/ca.crt}
  {{- end }}
{{- end }}

{{/* The secret with the certificate of backups, archivers and connectors, or empty if they need none. It is the nodes' if
nothing else would work, or if a Deployment of the release has that already: its configuration may name any file of it.
Without access to the cluster, as in `helm template`, that can't be ruled out. */}}
{{- define "lockstep.clientKeySecret" -}}
{{- if .Values.tls.enabled }}
{{- $deployments := lookup "apps/v1" "Deployment" .Release.Namespace "" }}
{{- $isAsked := not (has (get (include "lockstep.options" . | fromYaml) "tls-auth-clients" | lower) (list "no" "optional")) }}
{{- $isNamed := toJson .Values.connectors | replace "/tls/ca.crt" "" | contains "/tls/" }}
{{- $isNeeded := or $isAsked $isNamed (empty $deployments) }}
{{- range get $deployments "items" | default list }}
{{- if eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" .) $.Release.Name }}
{{- range .spec.template.spec.volumes }}
{{- if and (eq .name "tls") (eq (dig "secret" "secretName" "" .) $.Values.tls.secretName) }}{{ $isNeeded = true }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- .Values.tls.clientSecretName | default (ternary .Values.tls.secretName "" $isNeeded) }}
{{- end }}
{{- end }}

{{/* Their volume at /tls. */}}
{{- define "lockstep.clientTLSVolume" -}}
{{- $keySecret := include "lockstep.clientKeySecret" . -}}
name: tls
{{- if eq $keySecret .Values.tls.secretName }}
secret: {secretName: {{ toJson $keySecret }}, defaultMode: 0440}
{{- else }}
projected:
  defaultMode: 0440
  sources:
    - secret: {name: {{ toJson .Values.tls.secretName }}, items: [{key: ca.crt, path: ca.crt}]}
    {{- with $keySecret }}
    - secret: {name: {{ toJson . }}, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}
    {{- end }}
{{- end }}
{{- end }}

{{/* "true" if the chart gives the user default a password. */}}
{{- define "lockstep.hasPassword" -}}
{{- if or (.Values.password).secretName (include "lockstep.passwordOption" .) }}true{{ end }}
{{- end }}

{{/* "true" if the chart makes a user for the backup pod. A tool that only renders it could not keep a random password.
A Deployment that logs in as default does so until backup.createUser, since default may be unable to create users. */}}
{{- define "lockstep.makesBackupUser" -}}
{{- $deployments := lookup "apps/v1" "Deployment" .Release.Namespace "" }}
{{- $isWanted := not (empty $deployments) }}
{{- range get $deployments "items" | default list }}
{{- if eq .metadata.name (print (include "lockstep.name" $) "-backup") }}
{{- $isWanted = or $.Values.backup.createUser (contains `"LOCKSTEP_USER"` (toJson .spec.template.spec.containers)) }}
{{- end }}
{{- end }}
{{- if and $isWanted (include "lockstep.hasPassword" .) (not .Values.backup.user) }}true{{ end }}
{{- end }}

{{/* Fails if the entry .Settings, called .Title, has a user without a password. */}}
{{- define "lockstep.checkUser" -}}
{{- if and .Settings.user (not .Settings.secretName) }}
{{- fail (print .Title " has a user, so it needs secretName, a secret with the key LOCKSTEP_PASSWORD") }}
{{- end }}
{{- end }}
