// Package render makes the Kubernetes objects of a cluster from its spec and its record. It does no I/O.
package render

import (
	"fmt"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"lockstep/operator/internal/state"
)

const (
	InstanceLabel      = "app.kubernetes.io/instance"
	NameLabel          = "app.kubernetes.io/name"
	clusterLabel       = "lockstep/cluster"
	RevisionAnnotation = "lockstep/revision"

	// Keys of the record's Secret that pods use.
	PasswordKey       = "password"
	UserPasswordKey   = "operator-password"
	BackupPasswordKey = "backup-password"
)

// Objects returns what must exist, each after what it refers to, and what must not.
func Objects(c *state.Cluster) (wanted, unwanted []client.Object) {
	wanted = []client.Object{options(c), clusterService(c)}
	if t := c.Record.TLS; c.Spec.TLS != nil {
		wanted = append(wanted, &corev1.Secret{ObjectMeta: Meta(c, c.TLSName()), Data: map[string][]byte{
			"tls.crt": []byte(t.Cert), "tls.key": []byte(t.Key), "ca.crt": []byte(t.CA), t.Marker(): []byte(t.CA)}})
	}
	if c.Spec.NetworkPolicy {
		wanted = append(wanted, networkPolicy(c))
	} else {
		unwanted = append(unwanted, networkPolicy(c))
	}
	for shard, record := range c.Record.Shards {
		if record.Stage != state.Retired {
			wanted = append(wanted, Shard(c, shard)...)
		}
	}
	if c.Spec.Backup == nil {
		unwanted = append(unwanted, &appsv1.Deployment{ObjectMeta: Meta(c, c.BackupName())})
	} else if c.Record.HasBackupUser {
		wanted = append(wanted, backup(c))
	}
	return wanted, unwanted
}

// Shard returns the objects of one shard. The StatefulSet is the last.
func Shard(c *state.Cluster, shard int) []client.Object {
	budget := &policyv1.PodDisruptionBudget{ObjectMeta: Meta(c, c.SetName(shard)), Spec: policyv1.PodDisruptionBudgetSpec{
		// A pod that is not ready may still vote, and without a leader no pod is ready.
		UnhealthyPodEvictionPolicy: new(policyv1.IfHealthyBudget),
		MaxUnavailable:             new(intstr.FromInt32(1)), Selector: selector(c, state.Suffix(shard))}}
	return append(shardServices(c, shard), founding(c, shard), budget, statefulSet(c, shard))
}

// Meta returns the metadata of an object of the cluster.
func Meta(c *state.Cluster, name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: name, Namespace: c.Namespace, Labels: map[string]string{
		InstanceLabel: c.Record.Instance, "app.kubernetes.io/managed-by": "lockstep-operator"}}
}

func selector(c *state.Cluster, suffix string) *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: map[string]string{
		NameLabel: "lockstep" + suffix, InstanceLabel: c.Record.Instance}}
}

// Containers read both ConfigMaps when they start. A change restarts no pod.
func options(c *state.Cluster) *corev1.ConfigMap {
	data := map[string]string{}
	for name, value := range c.Record.Options {
		data["LOCKSTEPD_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))] = value
	}
	return &corev1.ConfigMap{ObjectMeta: Meta(c, c.OptionsName()), Data: data}
}

func founding(c *state.Cluster, shard int) *corev1.ConfigMap {
	founders := ""
	if record := c.Record.Shards[shard]; record.Stage == state.Founding || record.Stage == state.Joining {
		for ordinal := range record.Pods {
			founders += fmt.Sprintln(ordinal+1, c.Address(shard, ordinal))
		}
	}
	// Pods that the chart has made need idsAbove to restart. It counts only for an empty volume, which then joins.
	return &corev1.ConfigMap{ObjectMeta: Meta(c, c.SetName(shard)),
		Data: map[string]string{"founders": founders, "idsAbove": "15"}}
}

func statefulSet(c *state.Cluster, shard int) *appsv1.StatefulSet {
	claim := corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: "data"}}
	claim.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: c.Spec.Storage.Quantity()}
	if c.Record.ClassName != "" {
		claim.Spec.StorageClassName = new(c.Record.ClassName)
	}
	replicas, template := c.Record.Shards[shard].Pods, nodePod(c, shard)
	if c.Record.Shards[shard].Stage == state.Restoring {
		template = restorePod(c, shard)
		if c.Record.Restored.UUID == "" { // only the very first pod runs
			replicas = max(1-shard, 0)
		}
	}
	const retain = appsv1.RetainPersistentVolumeClaimRetentionPolicyType
	return &appsv1.StatefulSet{ObjectMeta: Meta(c, c.SetName(shard)), Spec: appsv1.StatefulSetSpec{
		ServiceName:          c.SetName(shard) + "-nodes",
		Replicas:             new(int32(replicas)),
		PodManagementPolicy:  appsv1.ParallelPodManagement,
		UpdateStrategy:       appsv1.StatefulSetUpdateStrategy{Type: appsv1.OnDeleteStatefulSetStrategyType},
		Selector:             selector(c, state.Suffix(shard)),
		Template:             template,
		VolumeClaimTemplates: []corev1.PersistentVolumeClaim{claim},
		PersistentVolumeClaimRetentionPolicy: &appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{
			WhenDeleted: retain, WhenScaled: retain},
	}}
}
