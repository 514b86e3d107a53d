{{/* A map of options of `lockstep` as a YAML list of its arguments. */}}
{{- define "lockstep.arguments" -}}
{{- range $name, $value := . }}
{{- if not (kindIs "bool" $value) }}
- {{ printf "--%s=%v" $name (ternary (int64 $value) $value (kindIs "float64" $value)) | toJson }}
{{- else if $value }}
- {{ print "--" $name | toJson }}
{{- end }}
{{- end }}
{{- end }}

{{/* A Deployment of one client that writes to a bucket or a volume. It gets the root context with:
  .Role       names the Deployment and its container; the volume is mounted at /ROLE
  .Settings   name, claimName, secretName, encryptionSecretName and resources, as in values.yaml; each is optional
  .Command    a list of words
  .Variables  a map for its environment, optional
  .Readiness  a probe, optional
  .Scratch    the source of the volume for $TMPDIR as JSON, optional
  .Login      as for lockstep.clientContainer, optional; the pod restarts when its checksum changes */}}
{{- define "lockstep.storageDeployment" -}}
{{- with .Settings }}
{{- /* Not the nodes' name: their services, disruption budget and network policy must not select this pod. */}}
{{- $selector := dict "app.kubernetes.io/name" (printf "%s-%s" $.Chart.Name $.Role) "app.kubernetes.io/instance" $.Release.Name }}
{{- with .name }}{{ $_ := set $selector (print "lockstep/" $.Role) . }}{{ end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "lockstep.name" $ }}-{{ $.Role }}{{ with .name }}-{{ . }}{{ end }}
  labels: {{- toYaml (merge (dict) $selector (include "lockstep.labels" $ | fromYaml)) | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate} # a repository has one writer, and a volume may allow only one host
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml $selector | nindent 8 }}
        {{- include "lockstep.podLabels" $ | nindent 8 }}
      {{- with ($.Login).checksum }}
      annotations: {checksum/login: {{ quote . }}}
      {{- end }}
    spec:
      {{- include "lockstep.clientPod" $ | nindent 6 }}
      {{- with include "lockstep.serviceAccount" $ }}
      serviceAccountName: {{ . }}
      {{- end }}
      containers:
        - name: {{ $.Role }}
          {{- include "lockstep.clientContainer" $ | nindent 10 }}
            - {name: TMPDIR, value: /scratch}
            {{- range $name, $value := $.Variables }}
            - {name: {{ $name }}, value: {{ toJson $value }}}
            {{- end }}
            {{- if .encryptionSecretName }}
            - {name: LOCKSTEP_ENCRYPTION_KEY_FILE, value: /encryption/backup.keys}
            {{- end }}
          {{- with .secretName }}
          envFrom:
            - secretRef: {name: {{ toJson . }}}
          {{- end }}
          command:
            {{- range $.Command }}
            - {{ replace "$" "$$" . | toJson }}{{/* Kubernetes expands $(NAME) and $$ */}}
            {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          {{- with $.Readiness }}
          readinessProbe: {{- toYaml . | nindent 12 }}
          {{- end }}
          resources: {{- toYaml (.resources | default $.Values.resources | default dict) | nindent 12 }}
          volumeMounts:
            - {name: scratch, mountPath: /scratch}
            {{- if .encryptionSecretName }}
            - {name: encryption, mountPath: /encryption, readOnly: true} # no subPath, so that a new key arrives
            {{- end }}
            {{- if .claimName }}
            - {name: {{ $.Role }}, mountPath: /{{ $.Role }}}
            {{- end }}
            {{- if $.Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        {{- with $.Scratch }}
        - {{ set (fromJson .) "name" "scratch" | toJson }}
        {{- else }}
        - {name: scratch, emptyDir: {}}
        {{- end }}
        {{- with .encryptionSecretName }}
        - name: encryption
          secret: {secretName: {{ toJson . }}, defaultMode: 0440}
        {{- end }}
        {{- with .claimName }}
        - name: {{ $.Role }}
          persistentVolumeClaim: {claimName: {{ toJson . }}}
        {{- end }}
        {{- if $.Values.tls.enabled }}
        - {{- include "lockstep.clientTLSVolume" $ | nindent 10 }}
        {{- end }}
{{- end }}
{{- end }}
