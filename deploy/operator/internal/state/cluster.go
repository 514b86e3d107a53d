package state

import (
	"fmt"
	"maps"

	"lockstep/operator/api"
)

// Cluster is a resource with its record. Its objects have the names of the Helm chart, so that it can adopt a release.
type Cluster struct {
	*api.LockstepCluster
	Record Record
}

// ShardName is the name by which Lockstep knows a shard.
func ShardName(shard int) string {
	if shard == 0 {
		return "first"
	}
	return fmt.Sprintf("shard-%d", shard)
}

// Suffix distinguishes the names and labels of a shard's objects.
func Suffix(shard int) string {
	if shard == 0 {
		return ""
	}
	return "-" + ShardName(shard)
}

// RecordName names the Secret with the record.
func (c *Cluster) RecordName() string { return c.Name + "-record" }

// TLSName names the Secret with the certificates that the pods mount.
func (c *Cluster) TLSName() string { return c.Name + "-mounted-tls" }

// OptionsName names the ConfigMap with the options of the nodes.
func (c *Cluster) OptionsName() string { return c.Name + "-options" }

// BackupName names the Deployment that takes backups.
func (c *Cluster) BackupName() string { return c.Name + "-backup" }

// SetName names the StatefulSet of a shard.
func (c *Cluster) SetName(shard int) string { return c.Name + Suffix(shard) }

// PodName names the pod of a node.
func (c *Cluster) PodName(shard, ordinal int) string {
	return fmt.Sprintf("%s-%d", c.SetName(shard), ordinal)
}

// Domain is the DNS name of all pods of a shard.
func (c *Cluster) Domain(shard int) string {
	return fmt.Sprintf("%s-nodes.%s.svc", c.SetName(shard), c.Namespace)
}

// Host is the DNS name of a pod.
func (c *Cluster) Host(shard, ordinal int) string {
	return c.PodName(shard, ordinal) + "." + c.Domain(shard)
}

// Address is that of a pod in the list of members.
func (c *Cluster) Address(shard, ordinal int) string { return c.Host(shard, ordinal) + ":7379" }

// Hosts lists the pods that exist or are wanted.
func (c *Cluster) Hosts() (hosts []string) {
	for shard := range max(c.Spec.Shards, len(c.Record.Shards)) {
		pods := c.Spec.Voters
		if shard < len(c.Record.Shards) {
			pods = max(pods, c.Record.Shards[shard].Pods)
		}
		for ordinal := range pods {
			hosts = append(hosts, c.Host(shard, ordinal))
		}
	}
	return hosts
}

// Revision changes when the pods must restart. It covers their settings and not the rendered template,
// so that a new version of the operator restarts no node.
func (c *Cluster) Revision() string {
	settings := []any{c.Spec.Image, c.Spec.Resources, c.Spec.PodTemplate, c.Record.OptionRestarts, c.Record.UserPassword}
	if c.Spec.Tiering != nil {
		settings = append(settings, c.Spec.Tiering)
	}
	return Hash(settings...)
}

// WantedOptions returns the options of the spec on top of those with which the cluster began.
func (c *Cluster) WantedOptions() map[string]string {
	options := map[string]string{}
	maps.Copy(options, c.Record.BaseOptions)
	if c.Spec.Options["redirect"] == "yes" {
		options["standalone"] = "no"
	}
	for name, value := range c.Spec.Options {
		options[name] = string(value)
	}
	maps.Copy(options, c.Spec.Memcached.Options())
	return options
}
