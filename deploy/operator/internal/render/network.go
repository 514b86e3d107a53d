package render

import (
	"cmp"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"lockstep/operator/internal/state"
)

// ports returns those of the named ports that are switched on.
func ports(c *state.Cluster, names ...string) (list []corev1.ServicePort) {
	sentinel, _ := strconv.Atoi(c.Record.Options["sentinel-port"]) // 0 if it is not set
	redirect, _ := strconv.Atoi(c.Record.Options["redirect-port"])
	memcached, _ := strconv.Atoi(c.Record.Options["memcached-port"])
	numbers := map[string]int{"redis": 7379, "health": 8379, "nodes": 17379,
		"sentinel": sentinel, "redirect": cmp.Or(redirect, 9379), "memcached": memcached}
	for _, name := range names {
		if number := int32(numbers[name]); number != 0 {
			list = append(list, corev1.ServicePort{Name: name, Port: number, TargetPort: intstr.FromInt32(number)})
		}
	}
	return list
}

func shardServices(c *state.Cluster, shard int) []client.Object {
	name, pods := c.SetName(shard), selector(c, state.Suffix(shard)).MatchLabels
	return []client.Object{
		&corev1.Service{ObjectMeta: Meta(c, name), Spec: corev1.ServiceSpec{Selector: pods,
			Ports: ports(c, "redis", "sentinel", "memcached")}},
		&corev1.Service{ObjectMeta: Meta(c, name+"-nodes"), Spec: corev1.ServiceSpec{Selector: pods,
			ClusterIP:                corev1.ClusterIPNone,
			PublishNotReadyAddresses: true, Ports: ports(c, "redis", "sentinel", "redirect", "memcached", "nodes", "health")}},
		// Spares join through this name, which never resolves to a spare.
		&corev1.Service{ObjectMeta: Meta(c, name+"-ready"), Spec: corev1.ServiceSpec{Selector: pods,
			ClusterIP: corev1.ClusterIPNone, Ports: ports(c, "redis", "nodes")}},
	}
}

func clusterService(c *state.Cluster) *corev1.Service {
	return &corev1.Service{ObjectMeta: Meta(c, c.Name+"-shards"), Spec: corev1.ServiceSpec{
		Selector: map[string]string{clusterLabel: c.Name}, Ports: ports(c, "redis", "redirect", "memcached")}}
}

// The policy selects by the chart's labels, so that it also covers adopted pods.
func networkPolicy(c *state.Cluster) *networkingv1.NetworkPolicy {
	names := metav1.LabelSelectorRequirement{Key: NameLabel, Operator: metav1.LabelSelectorOpIn}
	for shard := range c.Record.Shards {
		names.Values = append(names.Values, "lockstep"+state.Suffix(shard))
	}
	nodes := metav1.LabelSelector{MatchLabels: map[string]string{InstanceLabel: c.Record.Instance},
		MatchExpressions: []metav1.LabelSelectorRequirement{names}}
	open := func(names ...string) (list []networkingv1.NetworkPolicyPort) {
		for _, port := range ports(c, names...) {
			list = append(list, networkingv1.NetworkPolicyPort{Port: &port.TargetPort})
		}
		return list
	}
	return &networkingv1.NetworkPolicy{ObjectMeta: Meta(c, c.Name), Spec: networkingv1.NetworkPolicySpec{
		PodSelector: nodes,
		PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress},
		Ingress: []networkingv1.NetworkPolicyIngressRule{
			{Ports: open("redis", "health", "sentinel", "redirect", "memcached")},
			{Ports: open("nodes"), From: []networkingv1.NetworkPolicyPeer{{PodSelector: &nodes}}},
		}}}
}
