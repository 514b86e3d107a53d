{{- with .Values.backup }}{{ if or .repository .claimName }}
{{- if and .repository (or .claimName (not (hasPrefix "s3://" .repository))) }}
{{- fail "give either backup.repository, which is s3://BUCKET/PREFIX/, or backup.claimName" }}
{{- end }}
{{- $repository := .repository | default "/backup/repository" }}
{{- /* Not the nodes' name: their services, disruption budget and network policy must not select this pod. */}}
{{- $selector := dict "app.kubernetes.io/name" (printf "%s-backup" $.Chart.Name) "app.kubernetes.io/instance" $.Release.Name }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "lockstep.name" $ }}-backup
  labels: {{- toYaml (merge (dict) $selector (include "lockstep.labels" $ | fromYaml)) | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate} # a repository has one writer
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- toYaml $selector | nindent 8 }}
    spec:
      {{- include "lockstep.clientPod" $ | nindent 6 }}
      containers:
        - name: backup
          {{- include "lockstep.clientContainer" $ | nindent 10 }}
            - {name: TMPDIR, value: /scratch}
            {{- if .encryptionSecretName }}
            - {name: LOCKSTEP_ENCRYPTION_KEY_FILE, value: /encryption/backup.keys}
            {{- end }}
          {{- with .secretName }}
          envFrom:
            - secretRef: {name: {{ toJson . }}}
          {{- end }}
          command:
            - lockstep
            - autobackup
            - {{ toJson $repository }}
            {{- range $name, $value := .options }}
            - {{ printf "--%s=%v" $name (ternary (int64 $value) $value (kindIs "float64" $value)) | toJson }}
            {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          # The pod is not ready while backups fail. A restart would not mend that, so there is no liveness probe.
          readinessProbe:
            exec: {command: [lockstep, autobackup, {{ toJson $repository }}, --status, --quick]}
            periodSeconds: 20
            timeoutSeconds: 15
          resources: {{- toYaml (.resources | default $.Values.resources | default dict) | nindent 12 }}
          volumeMounts:
            - {name: scratch, mountPath: /scratch}
            {{- if .encryptionSecretName }}
            - {name: encryption, mountPath: /encryption, readOnly: true} # no subPath, so that a new key arrives
            {{- end }}
            {{- if .claimName }}
            - {name: backup, mountPath: /backup}
            {{- end }}
            {{- if $.Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - {name: scratch, emptyDir: {}}
        {{- with .encryptionSecretName }}
        - name: encryption
          secret: {secretName: {{ toJson . }}, defaultMode: 0440}
        {{- end }}
        {{- with .claimName }}
        - name: backup
          persistentVolumeClaim: {claimName: {{ toJson . }}}
        {{- end }}
        {{- if $.Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ $.Values.tls.secretName }}, defaultMode: 0440}
        {{- end }}
{{- end }}{{ end }}
