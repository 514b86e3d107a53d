{{/* One word for the shell, in which Kubernetes finds no $(NAME) or $$ to expand. */}}
{{- define "lockstep.shellWord" -}}
'{{ toString . | replace "'" "'\\''" | replace "$" "'\\$'" }}'
{{- end }}

{{/* The variables of a Job's script, then files/common.sh, then the script. A list becomes an array, and so does a map. */}}
{{- define "lockstep.script" -}}
{{- $variables := dict "NAME" (include "lockstep.name" .) "SHARD_STEM" (include "lockstep.shardStem" .)
      "NAMESPACE" .Release.Namespace "FIRST_NAMESPACE" (.Values.joinNamespace | default .Release.Namespace)
      "REGION" (.Values.region | default "") "SHARDS" (include "lockstep.shards" .) "REPLICAS" (int .Values.replicas)
      "INITIAL_NODES" (int .Values.initialNodes) "OPTIONS" (include "lockstep.revision" . | fromYaml).options }}
{{- range $name, $value := merge $variables (.Job.Variables | default dict) }}
{{- if kindIs "map" $value }}
declare -A {{ $name }}=({{ range $key, $one := $value }} [{{ $key }}]={{ include "lockstep.shellWord" $one }}{{ end }} )
{{- else if kindIs "slice" $value }}
{{ $name }}=({{ range $value }} {{ include "lockstep.shellWord" . }}{{ end }} )
{{- else }}
{{ $name }}={{ include "lockstep.shellWord" $value }}
{{- end }}
{{- end }}
{{ .Files.Get "files/common.sh" }}
{{ .Files.Get (printf "files/%s.sh" .Job.Script) }}
{{- end }}

{{/* A Job that runs a script. It gets the root context with .Job, in which all but the first are optional:
  .Script     its name in files/
  .Variables  for the script
  .Hook       Helm's event, and .Name the end of the hook's name; other Jobs are named by script and revision
  .Once       true: a failure is final
  .Offline    true: it does not connect to the cluster, and gets no credentials; it needs .Env
  .Env        further entries
  .Volumes    {path: source}
  .Container  further fields
  .Account    a service account */}}
{{- define "lockstep.job" -}}
{{- with .Job }}
{{- $volumes := .Volumes | default dict }}
{{- $_ := set $volumes "/tmp" (get $volumes "/tmp" | default (dict "emptyDir" dict)) }}
{{- if and $.Values.tls.enabled (not .Offline) }}
{{- $_ := set $volumes "/tls" (dict "secret" (dict "secretName" $.Values.tls.secretName "defaultMode" 288)) }}
{{- end }}
{{- $small := dict "requests" (dict "cpu" "10m" "memory" "64Mi") "limits" (dict "memory" "64Mi") }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "lockstep.name" $ }}-{{ .Name | default (printf "%s-%d" .Script $.Release.Revision) }}
  labels: {{- include "lockstep.labels" $ | nindent 4 }}
  annotations:
    {{- if .Hook }}
    helm.sh/hook: {{ .Hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    {{- else }}
    # Argo CD renders every upgrade as revision 1, and a Job's template is immutable.
    argocd.argoproj.io/sync-options: Force=true,Replace=true
    {{- end }}
spec:
  {{- if .Once }}
  backoffLimit: 0
  {{- end }}
  {{- if .Hook }}
  activeDeadlineSeconds: 280 # it must not run after Helm has given up
  ttlSecondsAfterFinished: 3600
  {{- end }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $.Chart.Name }}-job
        app.kubernetes.io/instance: {{ $.Release.Name }}
        {{- include "lockstep.podLabels" $ | nindent 8 }}
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1 # a replaced revision must not go on
      {{- with .Account }}
      serviceAccountName: {{ . }}
      {{- end }}
      {{- include "lockstep.clientPod" $ | nindent 6 }}
      containers:
        - name: lockstep
          {{- if .Offline }}
          {{- include "lockstep.container" $ | nindent 10 }}
          env:
          {{- else }}
          {{- include "lockstep.clientContainer" $ | nindent 10 }}
          {{- end }}
            {{- with .Env }}{{ toYaml . | nindent 12 }}{{ end }}
          command:
            - bash
            - -euc
            - |
              {{- include "lockstep.script" $ | trim | nindent 14 }}
          terminationMessagePolicy: FallbackToLogsOnError
          {{- $container := .Container | default dict }}
          {{- toYaml (set $container "resources" (dig "resources" $small $container)) | nindent 10 }}
          volumeMounts:
            {{- range $path, $_ := $volumes }}
            - {name: {{ trimPrefix "/" $path | replace "/" "-" }}, mountPath: {{ $path }}}
            {{- end }}
      volumes:
        {{- range $path, $source := $volumes }}
        - {{ set $source "name" (trimPrefix "/" $path | replace "/" "-") | toJson }}
        {{- end }}
{{- end }}
{{- end }}

{{/* "succeeded", "unfinished" or nothing, for the existing Job of .Script. */}}
{{- define "lockstep.jobState" -}}
{{- $state := "" }}
{{- range get (lookup "batch/v1" "Job" .Release.Namespace "") "items" | default list }}
{{- if and (regexMatch (printf "^%s-%s-[0-9]+$" (include "lockstep.name" $) $.Script) .metadata.name) (ne $state "unfinished") }}
{{- $state = empty (dig "status" "succeeded" 0 .) | ternary "unfinished" "succeeded" }}
{{- end }}
{{- end }}
{{- $state }}
{{- end }}
