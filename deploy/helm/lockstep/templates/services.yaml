{{- range $shard := until (include "lockstep.shards" . | int) }}
{{- with set (omit $ "Shard") "Shard" $shard }}
{{- if .Shard }}
---
{{- end }}
# For clients: nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "lockstep.shardName" . }}
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  selector: {{- include "lockstep.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 7379, targetPort: redis}
    {{- with include "lockstep.sentinelPort" . }}
    - {name: sentinel, port: {{ . }}, targetPort: sentinel}
    {{- end }}
    {{- with include "lockstep.memcachedPort" . }}
    - {name: memcached, port: {{ . }}, targetPort: memcached}
    {{- end }}
---
# Gives each node a name, under which the others find it. They must find it before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "lockstep.shardName" . }}-nodes
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "lockstep.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 7379, targetPort: redis}
    {{- with include "lockstep.sentinelPort" . }}
    - {name: sentinel, port: {{ . }}, targetPort: sentinel}
    {{- end }}
    {{- with include "lockstep.memcachedPort" . }}
    - {name: memcached, port: {{ . }}, targetPort: memcached}
    {{- end }}
    {{- with include "lockstep.redirectPort" . }}
    - {name: redirect, port: {{ . }}, targetPort: redirect}
    {{- end }}
    - {name: nodes, port: 17379, targetPort: nodes}
    - {name: health, port: 8379, targetPort: health}
---
# Names the pods that are ready and not deleted. New pods join through them, and a deleted pod sees whether any stays.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "lockstep.shardName" . }}-ready
  labels: {{- include "lockstep.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "lockstep.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 7379, targetPort: redis}
{{- end }}
{{- end }}
{{- with include "lockstep.redirectPort" . }}
---
# For clients: the nodes of all shards that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "lockstep.name" $ }}-shards
  labels: {{- include "lockstep.labels" $ | nindent 4 }}
spec:
  selector: {{- include "lockstep.clusterSelector" $ | nindent 4 }}
  ports:
    - {name: redis, port: 7379, targetPort: redis}
    - {name: redirect, port: {{ . }}, targetPort: redirect}
    {{- with include "lockstep.memcachedPort" $ }}
    - {name: memcached, port: {{ . }}, targetPort: memcached}
    {{- end }}
{{- end }}
