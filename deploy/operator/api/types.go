package api

import (
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// LockstepCluster is a Lockstep cluster in one region. Deleting it keeps the volumes.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:shortName=lsc
// +kubebuilder:subresource:status
// +kubebuilder:subresource:scale:specpath=.spec.shards,statuspath=.status.shardCount
// +kubebuilder:printcolumn:name=Health,type=string,JSONPath=.status.health
// +kubebuilder:printcolumn:name=Shards,type=integer,JSONPath=.status.shardCount
// +kubebuilder:printcolumn:name=Voters,type=string,JSONPath=.status.voters
// +kubebuilder:printcolumn:name=Version,type=string,JSONPath=.status.version
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=.metadata.creationTimestamp
// +kubebuilder:printcolumn:name=Step,type=string,JSONPath=.status.step
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z][a-z0-9-]{0,42}$')",message="the name must begin with a letter, and have at most 43 letters, digits and dashes"
// +kubebuilder:validation:XValidation:rule="!self.metadata.name.matches('-(nodes|ready|shards|options|shard-[0-9]+)$')",message="the name must not end in -nodes, -ready, -shards, -options or -shard-N: these name the parts of a cluster"
// +kubebuilder:validation:XValidation:rule="self.spec.storage.size == oldSelf.spec.storage.size || !has(oldSelf.status) || !has(oldSelf.status.storageSize) || !quantity(self.spec.storage.size).isLessThan(quantity(oldSelf.status.storageSize))",message="volumes can't shrink: storage.size must be at least status.storageSize"
type LockstepCluster struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   Spec   `json:"spec"`
	Status Status `json:"status,omitempty"`
}

// LockstepClusterList is a list of clusters.
//
// +kubebuilder:object:root=true
type LockstepClusterList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`

	Items []LockstepCluster `json:"items"`
}

// Spec is the desired state.
//
// +kubebuilder:validation:XValidation:rule="has(self.tls) == has(oldSelf.tls)",message="tls can't be switched on or off: nodes with and without it don't reach each other"
// +kubebuilder:validation:XValidation:rule="has(self.password) == has(oldSelf.password)",message="password can be changed, but not added or removed"
// +kubebuilder:validation:XValidation:rule="!has(self.restoreFrom) || has(oldSelf.restoreFrom) && self.restoreFrom == oldSelf.restoreFrom",message="restoreFrom can't be added or changed: restore into a new cluster"
// +kubebuilder:validation:XValidation:rule="!has(self.restoreFrom) || !self.adopt",message="adopt and restoreFrom exclude each other"
// +kubebuilder:validation:XValidation:rule="!has(self.restoreFrom) || !has(self.backup) || (has(self.backup.claimName) ? self.backup.claimName : self.backup.repository) != (has(self.restoreFrom.claimName) ? self.restoreFrom.claimName : self.restoreFrom.repository)",message="a restored cluster needs a backup repository of its own"
// +kubebuilder:validation:XValidation:rule="oldSelf.shards == 1 || has(self.together) == has(oldSelf.together) && (!has(self.together) || self.together == oldSelf.together)",message="together is fixed while there are several shards"
type Spec struct {
	// Image of Lockstep, from version 0.4.0 up to the operator's.
	// +kubebuilder:validation:Pattern=`^\S+$`
	Image string `json:"image"`
	// Number of shards.
	// +kubebuilder:default=1
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=64
	Shards int `json:"shards,omitempty"`
	// Number of nodes in each shard.
	// +kubebuilder:default=3
	// +kubebuilder:validation:XValidation:rule="self in [3, 5, 7]",message="voters must be 3, 5 or 7"
	Voters int `json:"voters,omitempty"`
	// Prefixes whose keys stay in one slot.
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:MinLength=1
	// +kubebuilder:validation:items:MaxLength=63
	// +kubebuilder:validation:XValidation:rule="self.all(a, self.exists_one(b, a.startsWith(b)))",message="no prefix may begin with another"
	Together []string `json:"together,omitempty"`
	// +kubebuilder:default={}
	Storage Storage `json:"storage,omitempty"`
	// Move cold values to a scratch volume. It needs an image of 0.6.0 or later. A change restarts the pods.
	Tiering *Tiering `json:"tiering,omitempty"`
	// Serve Memcached's clients. It needs an image of 0.6.0 or later. A change restarts the pods.
	Memcached *Memcached `json:"memcached,omitempty"`
	// Resources of each node. Without tiering, data may take 70 % of the memory limit.
	// +kubebuilder:default={requests:{cpu:"500m",memory:"2Gi"},limits:{memory:"2Gi"}}
	Resources corev1.ResourceRequirements `json:"resources,omitempty"`
	// Options of lockstepd.
	// +kubebuilder:validation:MaxProperties=128
	// +kubebuilder:validation:XValidation:rule="['id','dir','include','bind','port','peer-port','health-port','health-tls','member','join','spare','spare-after','shard-of','wait-for-init','requirepass','tls-port','tls-cert-file','tls-key-file','tls-ca-cert-file'].all(name, !(name in self))",message="the operator sets the options for addresses, membership, the password and certificates"
	// +kubebuilder:validation:XValidation:rule="!('tier-dir' in self) && !('tier-size' in self)",message="the operator sets tier-dir and tier-size: give tiering.size instead"
	// +kubebuilder:validation:XValidation:rule="['memcached-port','memcached-database','memcached-user','memcached-max-item-size'].all(name, !(name in self))",message="the operator sets the options of the Memcached port: give the field memcached instead"
	// +kubebuilder:validation:XValidation:rule="('cluster-name' in self ? self['cluster-name'] : '') == ('cluster-name' in oldSelf ? oldSelf['cluster-name'] : '')",message="cluster-name can't be changed"
	// +kubebuilder:default={}
	Options  map[string]OptionValue `json:"options,omitempty"`
	Password *Password              `json:"password,omitempty"`
	TLS      *TLS                   `json:"tls,omitempty"`
	Backup   *Backup                `json:"backup,omitempty"`
	// Begin with the data of a backup repository.
	RestoreFrom *Restore `json:"restoreFrom,omitempty"`
	// Raise the feature level to this one when all pods run the image. That can't be undone.
	// +kubebuilder:validation:Minimum=9
	FeatureLevel int `json:"featureLevel,omitempty"`
	// Take over the Helm release whose StatefulSet has the name of this resource.
	// +kubebuilder:default=false
	Adopt bool `json:"adopt,omitempty"`
	// Change nothing, and only report the status.
	Paused bool `json:"paused,omitempty"`
	// Let only the nodes reach the peer port.
	// +kubebuilder:default=true
	// +optional
	NetworkPolicy bool `json:"networkPolicy"`
	// +kubebuilder:default={}
	PodTemplate PodTemplate `json:"podTemplate,omitempty"`
}

// OptionValue is one line of text.
//
// +kubebuilder:validation:MaxLength=1024
// +kubebuilder:validation:Pattern=`^[^\r\n]*$`
type OptionValue string

// Storage is the volume of each node.
//
// +kubebuilder:validation:XValidation:rule="has(self.className) == has(oldSelf.className) && (!has(self.className) || self.className == oldSelf.className)",message="className can't be changed"
type Storage struct {
	// It can grow if the storage class allows volume expansion.
	// +kubebuilder:default="10Gi"
	// +kubebuilder:validation:MaxLength=20
	// +kubebuilder:validation:XValidation:rule="self.matches('^[1-9][0-9]{0,5}([.][0-9]{1,3})?[MGT]i?$')",message="size must be a quantity such as 10Gi"
	Size string `json:"size,omitempty"`
	// +kubebuilder:validation:MaxLength=253
	ClassName string `json:"className,omitempty"`
}

// Quantity returns Size, which the API server has validated.
func (s Storage) Quantity() resource.Quantity { return resource.MustParse(s.Size) }

// Tiering is the scratch volume of each node, which is deleted with its pod.
type Tiering struct {
	// Cold values may take 45 % of it.
	// +kubebuilder:validation:MaxLength=20
	// +kubebuilder:validation:XValidation:rule="self.matches('^[1-9][0-9]{0,5}([.][0-9]{1,3})?[GT]i?$')",message="size must be a quantity in G, Gi, T or Ti, such as 100Gi"
	Size string `json:"size"`
	// The storage class of an ephemeral volume. Without it, the volume is an emptyDir on the host's own disk.
	// +kubebuilder:validation:MaxLength=253
	ClassName string `json:"className,omitempty"`
}

// Quantity returns Size, which the API server has validated.
func (t Tiering) Quantity() resource.Quantity { return resource.MustParse(t.Size) }

// FileBytes is the option tier-size. A tenth of the volume stays free: a file system needs room of its own, and the
// kubelet evicts a pod whose emptyDir exceeds its limit.
func (t Tiering) FileBytes() int64 { return new(t.Quantity()).Value() / 10 * 9 }

// Memcached is the port for Memcached's clients, on each node and in the Services for clients.
type Memcached struct {
	// Memcached's own is 11211.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=65535
	Port int `json:"port"`
	// The database in which Redis clients see the items. Default: 0.
	// +kubebuilder:validation:Minimum=0
	Database int `json:"database,omitempty"`
	// An ACL user as which clients are served without a login.
	User OptionValue `json:"user,omitempty"`
	// The largest item, such as 2mb, up to 64mb. Default: 1mb.
	MaxItemSize OptionValue `json:"maxItemSize,omitempty"`
}

// Options returns the options of lockstepd for the fields that are set. m may be nil.
func (m *Memcached) Options() map[string]string {
	if m == nil {
		return nil
	}
	options := map[string]string{"memcached-port": strconv.Itoa(m.Port)}
	if m.Database != 0 {
		options["memcached-database"] = strconv.Itoa(m.Database)
	}
	if m.User != "" {
		options["memcached-user"] = string(m.User)
	}
	if m.MaxItemSize != "" {
		options["memcached-max-item-size"] = string(m.MaxItemSize)
	}
	return options
}

// Password is that of the user default.
type Password struct {
	// +kubebuilder:validation:MinLength=1
	SecretName string `json:"secretName"`
	// +kubebuilder:default=password
	Key string `json:"key,omitempty"`
	// How long the old password stays valid after a change.
	// +kubebuilder:default=600
	// +kubebuilder:validation:Minimum=0
	// +optional
	OverlapSeconds int32 `json:"overlapSeconds"`
}

// TLS encrypts the connections of clients and nodes.
//
// +kubebuilder:validation:XValidation:rule="!has(self.clientSecretName) || self.clientSecretName != self.secretName",message="clientSecretName needs a certificate of its own: with the key of the nodes, a pod can act as a node"
type TLS struct {
	// A Secret with tls.crt, tls.key and ca.crt.
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:MinLength=1
	SecretName string `json:"secretName"`
	// A Secret with tls.crt and tls.key of a client, for the backup pod. Without it, that pod gets the key of the
	// nodes if they ask clients for a certificate.
	// +kubebuilder:validation:MaxLength=253
	ClientSecretName string `json:"clientSecretName,omitempty"`
	// How long the old CA stays trusted after a change of the certificate.
	// +kubebuilder:default=600
	// +kubebuilder:validation:Minimum=0
	// +optional
	OverlapSeconds int32 `json:"overlapSeconds"`
}

// Location is where a backup repository is.
//
// +kubebuilder:validation:XValidation:rule="has(self.repository) != has(self.claimName)",message="give either repository or claimName"
type Location struct {
	// +kubebuilder:validation:MaxLength=1024
	// +kubebuilder:validation:XValidation:rule="self.matches('^s3://.+/$')",message="repository must be s3://BUCKET/PREFIX/"
	Repository string `json:"repository,omitempty"`
	// A PersistentVolumeClaim.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	ClaimName string `json:"claimName,omitempty"`
	// A Secret whose keys become variables, such as AWS_ACCESS_KEY_ID.
	SecretName string `json:"secretName,omitempty"`
	// A Secret whose key backup.keys is a file from `lockstep key new`.
	EncryptionSecretName string `json:"encryptionSecretName,omitempty"`
}

// Backup runs `lockstep autobackup`.
type Backup struct {
	Location `json:",inline"`
	// Its options, such as {every: 6h, keep: "28"}. An empty value gives a flag.
	Options map[string]OptionValue `json:"options,omitempty"`
}

// Restore names a restore point.
type Restore struct {
	Location `json:",inline"`
	// Take the last restore point up to this time, instead of the newest.
	// +kubebuilder:validation:Format=date-time
	Time string `json:"time,omitempty"`
}

// PodTemplate has settings for the pods. A change restarts them, one at a time.
type PodTemplate struct {
	// +kubebuilder:validation:XValidation:rule="['app.kubernetes.io/name','app.kubernetes.io/instance','lockstep/cluster'].all(name, !(name in self))",message="the operator sets the labels that select pods"
	Labels             map[string]string             `json:"labels,omitempty"`
	Annotations        map[string]string             `json:"annotations,omitempty"`
	ServiceAccountName string                        `json:"serviceAccountName,omitempty"`
	PriorityClassName  string                        `json:"priorityClassName,omitempty"`
	ImagePullSecrets   []corev1.LocalObjectReference `json:"imagePullSecrets,omitempty"`
	NodeSelector       map[string]string             `json:"nodeSelector,omitempty"`
	Tolerations        []corev1.Toleration           `json:"tolerations,omitempty"`
	// Whether each node of a shard needs a host of its own.
	// +kubebuilder:default=required
	// +kubebuilder:validation:Enum=required;preferred
	AntiAffinity string `json:"antiAffinity,omitempty"`
	// Whether the nodes of a shard must be spread evenly over zones.
	// +kubebuilder:default=preferred
	// +kubebuilder:validation:Enum=required;preferred
	ZoneSpread string `json:"zoneSpread,omitempty"`
}

// Status is what the operator has last observed.
type Status struct {
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Healthy, Degraded, Unavailable or Unknown.
	Health string `json:"health,omitempty"`
	// What the operator does or awaits. Empty, or a note, if the cluster is ready.
	Step string `json:"step,omitempty"`
	// Voters that are caught up, of those that the spec asks for.
	Voters       string `json:"voters,omitempty"`
	Version      string `json:"version,omitempty"`
	FeatureLevel int    `json:"featureLevel,omitempty"`
	// The size that all volumes have reached. storage.size can't go below it.
	// +kubebuilder:validation:MaxLength=32
	StorageSize string        `json:"storageSize,omitempty"`
	ShardCount  int           `json:"shardCount,omitempty"`
	Shards      []ShardStatus `json:"shards,omitempty"`
	// The newest point to which the backups can restore this cluster.
	LastRestorePoint *metav1.Time `json:"lastRestorePoint,omitempty"`
	// Available, Degraded, Progressing, Ready and BackupHasNodeKey.
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// ShardStatus describes one shard.
type ShardStatus struct {
	Name   string `json:"name"`
	Stage  string `json:"stage"`
	UUID   string `json:"uuid,omitempty"`
	Leader string `json:"leader,omitempty"`
}
