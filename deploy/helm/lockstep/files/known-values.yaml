# The names in values.yaml, which templates can't read. A list has the fields of a map, or of each entry of a list.
# Values without a list may hold anything, or are checked elsewhere.
global: # from a parent chart
enabled: # its condition
image: [repository, tag, pullPolicy]
imagePullSecrets:
shards:
together:
replicas:
initialNodes:
init:
idsAbove:
shardIdsAbove:
region:
joinNamespace:
otherRegions:
shardRegions:
options:
memcached: [port, database, user, maxItemSize]
password: [secretName, key]
tls: [enabled, secretName, clientSecretName]
resources: [requests, limits, claims]
storage: [size, className]
tiering: [size, className]
stopWaitSeconds:
antiAffinity:
antiAffinityTopologyKey:
zoneSpread:
networkPolicy:
backup: [createUser, repository, claimName, secretName, user, encryptionSecretName, options, resources]
restore: [from, time, claimName, secretName, encryptionSecretName, resources]
serviceAccount: [create, name, annotations]
podMonitor: [enabled, interval, labels]
connectors: [name, replicas, config, env, secretName, user, resources, podAnnotations]
connectorResources: [requests, limits, claims]
ledgerArchives:
ledgerArchiveResources: [requests, limits, claims]
nodeSelector:
tolerations:
podAnnotations:
podLabels:
