# docs/guides/kubernetes.md explains how to install, scale and upgrade.

image:
  repository: lockstep # where you have pushed the image of ./dev package
  tag: "" # the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Shards that divide the keys, up to 64. Each has `replicas` nodes. The first is called first, the others shard-1, shard-2 and
# so on. New shards are admitted and get their share of the slots. Run `lockstep shard check` before you add the second one.
# Before you lower the number, retire the last shards: lockstep shard remove.
shards: 1
# Prefixes whose keys stay in one slot, for example ["bull:"]. The list is fixed when the second shard is added.
together: []

# Voters in each shard. A Job adds new pods to the cluster. A lower number is refused until you have removed those nodes:
# lockstep member remove. 0 stops all pods, and keeps the volumes.
replicas: 3

# Nodes that form the new cluster. It can't change later: further nodes join the cluster.
initialNodes: 3

# `helm install` runs a Job that founds the cluster, unless a volume has its data. Tools that only render the chart, such as
# Argo CD, would run that Job with each upgrade: with them, set this to false once the cluster exists.
init: true

# Pods with an empty volume begin with the ids above this one. A recovery from one volume needs it: give the largest id that
# the cluster has ever had. Such pods join the cluster.
idsAbove: 0
# The same for the further shards, for example {shard-1: 3}.
shardIdsAbove: {}

# Each region is a release of the same name, in a namespace of its own: docs/guides/grow.md.
region: ""
# In all but the first region: the namespace of the first one's release.
joinNamespace: ""
# The namespaces of the other regions, whose nodes the network policy admits.
otherRegions: []
# For each shard that is added to a cluster with several regions: all of them, the first region first. Use the same value and
# the same initialNodes in all releases, and never change an entry. For example:
# {shard-1: [{region: eu, namespace: lockstep}, {region: us, namespace: lockstep-us}]}
shardRegions: {}

# Further options of lockstepd, for example {maxmemory-policy: allkeys-lru}: docs/reference/options.md.
# A new release has {standalone: yes, sentinel-port: 26379} unless you give other values; an upgrade adds neither.
# Each upgrade sets the cluster-wide ones again, and one that you drop returns to its default.
options: {}

# A port for Memcached's clients, in the services for clients. It needs an image of 0.6.0 or later.
memcached:
  port: 0 # such as 11211; 0: none
  database: 0 # in which Redis clients see the items
  user: "" # an ACL user that you have made, as which clients are served without a login
  maxItemSize: "" # up to 64mb; default: 1mb

# The first password of the user default, from a secret that you have made. Without secretName there is none; with an empty
# value no pod starts. To change it later, use CONFIG SET requirepass, then change the secret, which `lockstep` in the pods uses.
password:
  secretName: ""
  key: password

# Encrypt all connections of clients and nodes. The secret has tls.crt, tls.key and ca.crt. The guide says which names the
# certificate needs. Clients need a certificate, too, unless options has tls-auth-clients: "no".
tls:
  enabled: false
  secretName: lockstep-tls
  # tls.crt and tls.key of a client, for backup, connectors and ledgerArchives. Without it, their pods may get the secret of
  # the nodes: docs/guides/kubernetes.md.
  clientSecretName: ""

# By default and without tiering, a node holds up to 70 % of the memory limit as data.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}

storage:
  size: 10Gi # if you raise it later, helm prints the commands to run first
  className: "" # the cluster's default

# A scratch volume for each node, to which it moves cold values: docs/guides/tiering.md. It needs an image of 0.6.0 or later.
tiering:
  size: "" # such as 100Gi, which holds up to 45Gi of values; empty: all values stay in memory
  className: "" # of ephemeral volumes, also for backup and restore; default: an emptyDir on the host's own disk

# A deleted pod waits at most so long until the other nodes are a majority without it. Then it stops anyway.
stopWaitSeconds: 3600

# required: each node runs on a host of its own, or not at all. preferred: they may share one, for tests.
antiAffinity: required
antiAffinityTopologyKey: kubernetes.io/hostname
# Spread each shard's nodes evenly over zones: preferred, required (hosts without a zone label get no node) or none.
zoneSpread: preferred

# Let only the nodes reach the port on which nodes talk to each other: whoever reaches it can act as a node. Your network
# plug-in must support network policies.
networkPolicy: true

# Continuous backups of all shards, by a Deployment of lockstep autobackup: docs/guides/backup.md. Give one of the first two.
backup:
  repository: "" # s3://BUCKET/PREFIX/
  claimName: "" # a PersistentVolumeClaim that you have made
  secretName: "" # its keys become variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL
  # An ACL user that you have made; its password is the key LOCKSTEP_PASSWORD of that secret. By default the chart makes
  # one that can only back up. Tools that only render the chart can't, and give the pod the password of the user default.
  user: ""
  createUser: false # true: also make that user for an existing backup pod that logs in as default
  encryptionSecretName: "" # its key backup.keys is a file from lockstep key new: docs/guides/encrypt-backups.md
  # For example {every: 6h, keep: 28, rehearse-every: 1d}. A new Deployment rehearses a restore daily, unless you set
  # rehearse-every: never. One from before 0.6.0, or from `helm template`, does so only if you set the option.
  options: {}
  resources: {} # default: those of a node, since each backup is loaded to verify it

# Fills the volumes of a new cluster from a backup. It needs replicas: 0. Afterwards, clear `from` and raise replicas.
restore:
  from: "" # s3://BUCKET/PREFIX/, or a path in the volume of claimName: `repository` for what backup.claimName has got
  time: "" # such as 2027-03-31T14:30:00Z; default: the newest restore point
  claimName: ""
  secretName: "" # as for backup
  encryptionSecretName: "" # as for backup
  resources: {} # default: those of a node

# For the pods that use object storage: backup, restore and ledgerArchives. With a role for it, they need no access keys.
serviceAccount:
  create: false
  name: "" # default: the release's name if it is created, or else the namespace's default account
  annotations: {} # for example {eks.amazonaws.com/role-arn: "arn:aws:iam::123456789012:role/backups"}

# Lets the Prometheus Operator scrape nodes and connectors, with the labels that deploy/prometheus/alerts.yml expects.
podMonitor:
  enabled: false
  interval: 15s
  labels: {} # those by which your Prometheus selects PodMonitors

# Connectors to PostgreSQL and Kafka, each a Deployment of lockstep-sync: docs/reference/sync.md. They get the cluster's
# address and credentials, and serve /metrics on port 8479.
connectors: []
#  - name: users
#    replicas: 2 # one is active, the others are standbys; default 1
#    config: | # the file of --config, without `name`
#      direction from-postgres
#      postgres host=db dbname=shop user=sync
#      table users=user:{id}
#    env:
#      - name: PGPASSWORD
#        valueFrom: {secretKeyRef: {name: shop, key: password}}
#    # Mounted at /secret, for certificates. Its key sync.conf, if any, has further lines of the file, such as
#    # `kafka-option sasl.password=...`.
#    secretName: users-sync
#    user: "" # an ACL user instead of default; its password is the key LOCKSTEP_PASSWORD of that secret
#    resources: {} # default: connectorResources
#    podAnnotations: {}
connectorResources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 512Mi}

# Archivers of ledgers, each a Deployment of lockstep ledger archive: docs/guides/ledger-service.md. They get the cluster's
# address and credentials. Each needs name, key, and either place or claimName.
ledgerArchives: []
#  - name: books
#    key: "books:{eu}"
#    db: 0
#    place: s3://BUCKET/PREFIX
#    claimName: "" # a PersistentVolumeClaim that you have made; the archive is its directory of the entry's name
#    secretName: "" # its keys become variables, as for backup
#    user: "" # an ACL user instead of default; its password is the key LOCKSTEP_PASSWORD of that secret
#    encryptionSecretName: "" # as for backup, with the key backup.keys
#    options: {} # for example {interval: 10, consumer: offsite}
#    resources: {} # default: ledgerArchiveResources
# An archiver needs about 130 bytes per account, plus up to 100 MB.
ledgerArchiveResources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 512Mi}

nodeSelector: {}
tolerations: []
podAnnotations: {} # of the nodes
podLabels: {} # of all pods
