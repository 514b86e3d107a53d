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
  {{- end }}{{ end }}
  {{- if .Values.tls.enabled }}
  - {name: LOCKSTEP_CERT, value: /tls/tls.crt}
  - {name: LOCKSTEP_KEY, value: /tls/tls.key}
  - {name: LOCKSTEP_CACERT, value: /tls/ca.crt}
  {{- end }}
{{- end }}

{{/* The template of a Job's pod that runs .Script with `lockstep`, which asks the first shard. */}}
{{- define "lockstep.operatorPod" -}}
metadata:
  labels:
    app.kubernetes.io/name: {{ .Chart.Name }}-operator
    app.kubernetes.io/instance: {{ .Release.Name }}
spec:
  restartPolicy: Never
  {{- include "lockstep.clientPod" . | nindent 2 }}
  containers:
    - name: lockstep
      {{- include "lockstep.clientContainer" . | nindent 6 }}
      command:
        - sh
        - -euc
        - |
          export LOCKSTEP_PASSWORD="$(printf %s "${LOCKSTEP_PASSWORD-}")" # the nodes drop a final newline, too
          {{- .Script | nindent 10 }}
      resources:
        requests: {cpu: 10m, memory: 64Mi}
        limits: {memory: 64Mi}
      {{- if .Values.tls.enabled }}
      volumeMounts:
        - {name: tls, mountPath: /tls, readOnly: true}
  volumes:
    - name: tls
      secret: {secretName: {{ .Values.tls.secretName }}, defaultMode: 0440}
      {{- end }}
{{- end }}

{{/* Founds the shard of the nodes $1 if all its founders are empty. Images before 0.5.0 do that by themselves. */}}
{{- define "lockstep.foundFunction" -}}
found() {
    lockstep --help | grep -q '^  init ' || return 0
    until lockstep init --if-new --addr "$1"; do sleep 1; done
}
{{- end }}

{{- define "lockstep.initScript" -}}
{{- $name := include "lockstep.name" . }}
{{- $pods := list }}
{{- range until (int .Values.initialNodes) }}
{{- $pods = append $pods (printf "%s-%d.%s-nodes.%s.svc:7379" $name . $name $.Release.Namespace) }}
{{- end }}
{{- include "lockstep.foundFunction" . }}
found {{ join "," $pods }}
{{- end }}

{{/* Sets $status, and fails unless the first shard's leader has confirmed it. */}}
{{- define "lockstep.statusFunction" -}}
get_status() {
    status=$(lockstep shard status --json) || [ $? -eq 3 ] || return 1
    case $status in *'"state": "unknown"'*) echo "The first shard has no leader that answers." >&2; return 1 ;; esac
}
{{- end }}

{{/* Slots move only if a shard is new, so that other upgrades leave them where the operator has put them. A Job that
was interrupted after its last admission has left the last shard without slots, and the balancer idle. */}}
{{- define "lockstep.admitScript" -}}
{{ include "lockstep.statusFunction" . }}
{{ include "lockstep.foundFunction" . }}
until get_status; do sleep 1; done
added=$(echo "$status" | awk -v last='"shard-{{ sub (include "lockstep.shards" . | int) 1 }}",' '
    /"state": "idle"/ { idle = 1 }
    $1 == "\"name\":" { name = $2 }
    $1 == "\"slots\":" && name == last { slots += $2 }
    END { if (idle && slots == 0) print "yes" }')
admit() {
    case $status in *"\"name\": \"$1\""*) return ;; esac
    found "$2"
    until lockstep shard add "$1" "$2" --yes{{ range .Values.together }} --together '{{ toString . | replace "'" "'\\''" | replace "$" "'\\$'" }}'{{ end }}; do
        [ $? -ne 2 ] || exit 2 # a prefix is not valid
        sleep 5
    done
    added=yes
}
{{- range $shard := untilStep 1 (include "lockstep.shards" . | int) 1 }}
{{- $name := include "lockstep.shardName" (set (omit $ "Shard") "Shard" $shard) }}
admit shard-{{ $shard }} {{ $name }}-0.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc:7379
{{- end }}
[ -z "$added" ] || until lockstep shard rebalance --detach; do sleep 5; done
{{- end }}

{{- define "lockstep.guardScript" -}}
{{ include "lockstep.statusFunction" . }}
get_status
left=
for number in $(seq {{ include "lockstep.shards" . }} 63); do
    case $status in *"\"name\": \"shard-$number\""*) left="$left shard-$number" ;; esac
done
[ -z "$left" ] || { echo "These shards are not retired. First run: lockstep shard remove$left" >&2; exit 1; }
{{- end }}
