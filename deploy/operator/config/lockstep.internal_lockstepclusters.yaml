---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: lockstepclusters.lockstep.internal
spec:
  group: lockstep.internal
  names:
    kind: LockstepCluster
    listKind: LockstepClusterList
    plural: lockstepclusters
    shortNames:
    - lsc
    singular: lockstepcluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.health
      name: Health
      type: string
    - jsonPath: .status.shardCount
      name: Shards
      type: integer
    - jsonPath: .status.voters
      name: Voters
      type: string
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.step
      name: Step
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: LockstepCluster is a Lockstep cluster in one region. Deleting
          it keeps the volumes.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: Spec is the desired state.
            properties:
              adopt:
                default: false
                description: Take over the Helm release whose StatefulSet has the
                  name of this resource.
                type: boolean
              backup:
                description: Backup runs `lockstep autobackup`.
                properties:
                  claimName:
                    description: A PersistentVolumeClaim.
                    maxLength: 253
                    minLength: 1
                    type: string
                  encryptionSecretName:
                    description: A Secret whose key backup.keys is a file from `lockstep
                      key new`.
                    type: string
                  options:
                    additionalProperties:
                      description: OptionValue is one line of text.
                      maxLength: 1024
                      pattern: ^[^\r\n]*$
                      type: string
                    description: 'Its options, such as {every: 6h, keep: "28"}. An
                      empty value gives a flag.'
                    type: object
                  repository:
                    maxLength: 1024
                    type: string
                    x-kubernetes-validations:
                    - message: repository must be s3://BUCKET/PREFIX/
                      rule: self.matches('^s3://.+/$')
                  secretName:
                    description: A Secret whose keys become variables, such as AWS_ACCESS_KEY_ID.
                    type: string
                type: object
                x-kubernetes-validations:
                - message: give either repository or claimName
                  rule: has(self.repository) != has(self.claimName)
              featureLevel:
                description: Raise the feature level to this one when all pods run
                  the image. That can't be undone.
                minimum: 9
                type: integer
              image:
                description: Image of Lockstep, from version 0.4.0 up to the operator's.
                pattern: ^\S+$
                type: string
              memcached:
                description: Serve Memcached's clients. It needs an image of 0.6.0
                  or later. A change restarts the pods.
                properties:
                  database:
                    description: 'The database in which Redis clients see the items.
                      Default: 0.'
                    minimum: 0
                    type: integer
                  maxItemSize:
                    description: 'The largest item, such as 2mb, up to 64mb. Default:
                      1mb.'
                    maxLength: 1024
                    pattern: ^[^\r\n]*$
                    type: string
                  port:
                    description: Memcached's own is 11211.
                    maximum: 65535
                    minimum: 1
                    type: integer
                  user:
                    description: An ACL user as which clients are served without a
                      login.
                    maxLength: 1024
                    pattern: ^[^\r\n]*$
                    type: string
                required:
                - port
                type: object
              networkPolicy:
                default: true
                description: Let only the nodes reach the peer port.
                type: boolean
              options:
                additionalProperties:
                  description: OptionValue is one line of text.
                  maxLength: 1024
                  pattern: ^[^\r\n]*$
                  type: string
                default: {}
                description: Options of lockstepd.
                maxProperties: 128
                type: object
                x-kubernetes-validations:
                - message: the operator sets the options for addresses, membership,
                    the password and certificates
                  rule: '[''id'',''dir'',''include'',''bind'',''port'',''peer-port'',''health-port'',''health-tls'',''member'',''join'',''spare'',''spare-after'',''shard-of'',''wait-for-init'',''requirepass'',''tls-port'',''tls-cert-file'',''tls-key-file'',''tls-ca-cert-file''].all(name,
                    !(name in self))'
                - message: 'the operator sets tier-dir and tier-size: give tiering.size
                    instead'
                  rule: '!(''tier-dir'' in self) && !(''tier-size'' in self)'
                - message: 'the operator sets the options of the Memcached port: give
                    the field memcached instead'
                  rule: '[''memcached-port'',''memcached-database'',''memcached-user'',''memcached-max-item-size''].all(name,
                    !(name in self))'
                - message: cluster-name can't be changed
                  rule: '(''cluster-name'' in self ? self[''cluster-name''] : '''')
                    == (''cluster-name'' in oldSelf ? oldSelf[''cluster-name''] :
                    '''')'
              password:
                description: Password is that of the user default.
                properties:
                  key:
                    default: password
                    type: string
                  overlapSeconds:
                    default: 600
                    description: How long the old password stays valid after a change.
                    format: int32
                    minimum: 0
                    type: integer
                  secretName:
                    minLength: 1
                    type: string
                required:
                - secretName
                type: object
              paused:
                description: Change nothing, and only report the status.
                type: boolean
              podTemplate:
                default: {}
                description: PodTemplate has settings for the pods. A change restarts
                  them, one at a time.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    type: object
                  antiAffinity:
                    default: required
                    description: Whether each node of a shard needs a host of its
                      own.
                    enum:
                    - required
                    - preferred
                    type: string
                  imagePullSecrets:
                    items:
                      description: |-
                        LocalObjectReference contains enough information to let you locate the
                        referenced object inside the same namespace.
                      properties:
                        name:
                          default: ""
                          description: |-
                            Name of the referent.
                            This field is effectively required, but due to backwards compatibility is
                            allowed to be empty. Instances of this type with an empty value here are
                            almost certainly wrong.
                            More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names
                          type: string
                      type: object
                      x-kubernetes-map-type: atomic
                    type: array
                  labels:
                    additionalProperties:
                      type: string
                    type: object
                    x-kubernetes-validations:
                    - message: the operator sets the labels that select pods
                      rule: '[''app.kubernetes.io/name'',''app.kubernetes.io/instance'',''lockstep/cluster''].all(name,
                        !(name in self))'
                  nodeSelector:
                    additionalProperties:
                      type: string
                    type: object
                  priorityClassName:
                    type: string
                  serviceAccountName:
                    type: string
                  tolerations:
                    items:
                      description: |-
                        The pod this Toleration is attached to tolerates any taint that matches
                        the triple <key,value,effect> using the matching operator <operator>.
                      properties:
                        effect:
                          description: |-
                            Effect indicates the taint effect to match. Empty means match all taint effects.
                            When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                          type: string
                        key:
                          description: |-
                            Key is the taint key that the toleration applies to. Empty means match all taint keys.
                            If the key is empty, operator must be Exists; this combination means to match all values and all keys.
                          type: string
                        operator:
                          description: |-
                            Operator represents a key's relationship to the value.
                            Valid operators are Exists, Equal, Lt, and Gt. Defaults to Equal.
                            Exists is equivalent to wildcard for value, so that a pod can
                            tolerate all taints of a particular category.
                            Lt and Gt perform numeric comparisons (requires feature gate TaintTolerationComparisonOperators).
                          type: string
                        tolerationSeconds:
                          description: |-
                            TolerationSeconds represents the period of time the toleration (which must be
                            of effect NoExecute, otherwise this field is ignored) tolerates the taint. By default,
                            it is not set, which means tolerate the taint forever (do not evict). Zero and
                            negative values will be treated as 0 (evict immediately) by the system.
                          format: int64
                          type: integer
                        value:
                          description: |-
                            Value is the taint value the toleration matches to.
                            If the operator is Exists, the value should be empty, otherwise just a regular string.
                          type: string
                      type: object
                    type: array
                  zoneSpread:
                    default: preferred
                    description: Whether the nodes of a shard must be spread evenly
                      over zones.
                    enum:
                    - required
                    - preferred
                    type: string
                type: object
              resources:
                default:
                  limits:
                    memory: 2Gi
                  requests:
                    cpu: 500m
                    memory: 2Gi
                description: Resources of each node. Without tiering, data may take
                  70 % of the memory limit.
                properties:
                  claims:
                    description: |-
                      Claims lists the names of resources, defined in spec.resourceClaims,
                      that are used by this container.

                      This field depends on the
                      DynamicResourceAllocation feature gate.

                      This field is immutable. It can only be set for containers.
                    items:
                      description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                      properties:
                        name:
                          description: |-
                            Name must match the name of one entry in pod.spec.resourceClaims of
                            the Pod where this field is used. It makes that resource available
                            inside a container.
                          type: string
                        request:
                          description: |-
                            Request is the name chosen for a request in the referenced claim.
                            If empty, everything from the claim is made available, otherwise
                            only the result of this request.
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  limits:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: |-
                      Limits describes the maximum amount of compute resources allowed.
                      More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/
                    type: object
                  requests:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: |-
                      Requests describes the minimum amount of compute resources required.
                      If Requests is omitted for a container, it defaults to Limits if that is explicitly specified,
                      otherwise to an implementation-defined value. Requests cannot exceed Limits.
                      More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/
                    type: object
                type: object
              restoreFrom:
                description: Begin with the data of a backup repository.
                properties:
                  claimName:
                    description: A PersistentVolumeClaim.
                    maxLength: 253
                    minLength: 1
                    type: string
                  encryptionSecretName:
                    description: A Secret whose key backup.keys is a file from `lockstep
                      key new`.
                    type: string
                  repository:
                    maxLength: 1024
                    type: string
                    x-kubernetes-validations:
                    - message: repository must be s3://BUCKET/PREFIX/
                      rule: self.matches('^s3://.+/$')
                  secretName:
                    description: A Secret whose keys become variables, such as AWS_ACCESS_KEY_ID.
                    type: string
                  time:
                    description: Take the last restore point up to this time, instead
                      of the newest.
                    format: date-time
                    type: string
                type: object
                x-kubernetes-validations:
                - message: give either repository or claimName
                  rule: has(self.repository) != has(self.claimName)
              shards:
                default: 1
                description: Number of shards.
                maximum: 64
                minimum: 1
                type: integer
              storage:
                default: {}
                description: Storage is the volume of each node.
                properties:
                  className:
                    maxLength: 253
                    type: string
                  size:
                    default: 10Gi
                    description: It can grow if the storage class allows volume expansion.
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: size must be a quantity such as 10Gi
                      rule: self.matches('^[1-9][0-9]{0,5}([.][0-9]{1,3})?[MGT]i?$')
                type: object
                x-kubernetes-validations:
                - message: className can't be changed
                  rule: has(self.className) == has(oldSelf.className) && (!has(self.className)
                    || self.className == oldSelf.className)
              tiering:
                description: Move cold values to a scratch volume. It needs an image
                  of 0.6.0 or later. A change restarts the pods.
                properties:
                  className:
                    description: The storage class of an ephemeral volume. Without
                      it, the volume is an emptyDir on the host's own disk.
                    maxLength: 253
                    type: string
                  size:
                    description: Cold values may take 45 % of it.
                    maxLength: 20
                    type: string
                    x-kubernetes-validations:
                    - message: size must be a quantity in G, Gi, T or Ti, such as
                        100Gi
                      rule: self.matches('^[1-9][0-9]{0,5}([.][0-9]{1,3})?[GT]i?$')
                required:
                - size
                type: object
              tls:
                description: TLS encrypts the connections of clients and nodes.
                properties:
                  clientSecretName:
                    description: |-
                      A Secret with tls.crt and tls.key of a client, for the backup pod. Without it, that pod gets the key of the
                      nodes if they ask clients for a certificate.
                    maxLength: 253
                    type: string
                  overlapSeconds:
                    default: 600
                    description: How long the old CA stays trusted after a change
                      of the certificate.
                    format: int32
                    minimum: 0
                    type: integer
                  secretName:
                    description: A Secret with tls.crt, tls.key and ca.crt.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - secretName
                type: object
                x-kubernetes-validations:
                - message: 'clientSecretName needs a certificate of its own: with
                    the key of the nodes, a pod can act as a node'
                  rule: '!has(self.clientSecretName) || self.clientSecretName != self.secretName'
              together:
                description: Prefixes whose keys stay in one slot.
                items:
                  maxLength: 63
                  minLength: 1
                  type: string
                maxItems: 16
                type: array
                x-kubernetes-validations:
                - message: no prefix may begin with another
                  rule: self.all(a, self.exists_one(b, a.startsWith(b)))
              voters:
                default: 3
                description: Number of nodes in each shard.
                type: integer
                x-kubernetes-validations:
                - message: voters must be 3, 5 or 7
                  rule: self in [3, 5, 7]
            required:
            - image
            type: object
            x-kubernetes-validations:
            - message: 'tls can''t be switched on or off: nodes with and without it
                don''t reach each other'
              rule: has(self.tls) == has(oldSelf.tls)
            - message: password can be changed, but not added or removed
              rule: has(self.password) == has(oldSelf.password)
            - message: 'restoreFrom can''t be added or changed: restore into a new
                cluster'
              rule: '!has(self.restoreFrom) || has(oldSelf.restoreFrom) && self.restoreFrom
                == oldSelf.restoreFrom'
            - message: adopt and restoreFrom exclude each other
              rule: '!has(self.restoreFrom) || !self.adopt'
            - message: a restored cluster needs a backup repository of its own
              rule: '!has(self.restoreFrom) || !has(self.backup) || (has(self.backup.claimName)
                ? self.backup.claimName : self.backup.repository) != (has(self.restoreFrom.claimName)
                ? self.restoreFrom.claimName : self.restoreFrom.repository)'
            - message: together is fixed while there are several shards
              rule: oldSelf.shards == 1 || has(self.together) == has(oldSelf.together)
                && (!has(self.together) || self.together == oldSelf.together)
          status:
            description: Status is what the operator has last observed.
            properties:
              conditions:
                description: Available, Degraded, Progressing, Ready and BackupHasNodeKey.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              featureLevel:
                type: integer
              health:
                description: Healthy, Degraded, Unavailable or Unknown.
                type: string
              lastRestorePoint:
                description: The newest point to which the backups can restore this
                  cluster.
                format: date-time
                type: string
              observedGeneration:
                format: int64
                type: integer
              shardCount:
                type: integer
              shards:
                items:
                  description: ShardStatus describes one shard.
                  properties:
                    leader:
                      type: string
                    name:
                      type: string
                    stage:
                      type: string
                    uuid:
                      type: string
                  required:
                  - name
                  - stage
                  type: object
                type: array
              step:
                description: What the operator does or awaits. Empty, or a note, if
                  the cluster is ready.
                type: string
              storageSize:
                description: The size that all volumes have reached. storage.size
                  can't go below it.
                maxLength: 32
                type: string
              version:
                type: string
              voters:
                description: Voters that are caught up, of those that the spec asks
                  for.
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: the name must begin with a letter, and have at most 43 letters,
            digits and dashes
          rule: self.metadata.name.matches('^[a-z][a-z0-9-]{0,42}$')
        - message: 'the name must not end in -nodes, -ready, -shards, -options or
            -shard-N: these name the parts of a cluster'
          rule: '!self.metadata.name.matches(''-(nodes|ready|shards|options|shard-[0-9]+)$'')'
        - message: 'volumes can''t shrink: storage.size must be at least status.storageSize'
          rule: self.spec.storage.size == oldSelf.spec.storage.size || !has(oldSelf.status)
            || !has(oldSelf.status.storageSize) || !quantity(self.spec.storage.size).isLessThan(quantity(oldSelf.status.storageSize))
    served: true
    storage: true
    subresources:
      scale:
        specReplicasPath: .spec.shards
        statusReplicasPath: .status.shardCount
      status: {}
