{{- $shards := include "lockstep.shards" . | int }}
{{- $name := include "lockstep.name" . }}
{{- if and (gt $shards 1) (not .Values.joinNamespace) }}
# Admits new shards. It is no hook: with --wait, hooks come when all pods are ready, and a shard's are not before this.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-admit-{{ .Release.Revision }}
  annotations: # Argo CD renders every upgrade as revision 1, and a Job's template is immutable
    argocd.argoproj.io/sync-options: Force=true,Replace=true
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  template:
    {{- include "lockstep.operatorPod" (set (omit . "Script") "Script" (include "lockstep.admitScript" .)) | nindent 4 }}
{{- end }}
{{- if and .Release.IsUpgrade (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "lockstep.shardName" (set (omit . "Shard") "Shard" $shards))) }}
---
# This upgrade would delete shards. It fails unless they are retired.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-guard
  labels: {{- include "lockstep.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    {{- include "lockstep.operatorPod" (set (omit . "Script") "Script" (include "lockstep.guardScript" .)) | nindent 4 }}
{{- end }}
