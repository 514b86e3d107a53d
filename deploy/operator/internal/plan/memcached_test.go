package plan

import (
	"maps"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"lockstep/operator/api"
	"lockstep/operator/internal/render"
)

// exposing lists the objects that have the port, as "kind name".
func exposing(w world, number int32) (names []string) {
	objects, _ := render.Objects(&w.Cluster)
	for _, object := range objects {
		switch o := object.(type) {
		case *corev1.Service:
			if slices.ContainsFunc(o.Spec.Ports, func(p corev1.ServicePort) bool {
				return p.Port == number && p.TargetPort.IntVal == number
			}) {
				names = append(names, "service "+o.Name)
			}
		case *networkingv1.NetworkPolicy:
			if slices.ContainsFunc(o.Spec.Ingress[0].Ports, func(p networkingv1.NetworkPolicyPort) bool { return p.Port.IntVal == number }) {
				names = append(names, "policy "+o.Name)
			}
		case *appsv1.StatefulSet:
			if slices.ContainsFunc(o.Spec.Template.Spec.Containers[0].Ports, func(p corev1.ContainerPort) bool { return p.ContainerPort == number }) {
				names = append(names, "pods "+o.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

func TestTheMemcachedPortIsOpenInAllShardsWhileTheSpecHasIt(t *testing.T) {
	w := settled(2, 3)
	w.Spec.NetworkPolicy, w.Spec.Memcached = true, &api.Memcached{Port: 11211}
	w.expect(t, Record, "options")
	wanted := []string{"pods c", "pods c-shard-1", "policy c",
		"service c", "service c-nodes", "service c-shard-1", "service c-shard-1-nodes", "service c-shards"}
	if names := exposing(w, 11211); !slices.Equal(names, wanted) {
		t.Error(names)
	}
	w.Spec.Memcached = nil
	w.expect(t, Record, "options")
	if names := slices.Concat(exposing(w, 11211), exposing(w, 0)); names != nil {
		t.Error(names)
	}
}

func TestTheFieldsOfMemcachedBecomeOptions(t *testing.T) {
	w := settled(1, 3)
	for _, test := range []struct {
		spec    *api.Memcached
		options map[string]string
	}{
		{&api.Memcached{Port: 11211, Database: 2, User: "web", MaxItemSize: "2mb"}, map[string]string{
			"memcached-port": "11211", "memcached-database": "2", "memcached-user": "web", "memcached-max-item-size": "2mb"}},
		{&api.Memcached{Port: 11211}, map[string]string{"memcached-port": "11211"}},
		{nil, nil},
	} {
		w.Spec.Memcached = test.spec
		w.expect(t, Record, "options")
		w.expect(t, SetOptions, "memcached-")
		w.expectDone(t)
		if !maps.Equal(w.Record.Options, test.options) {
			t.Error(w.Record.Options, "instead of", test.options)
		}
	}
}

func TestAReleaseKeepsItsMemcachedPortWhenItIsAdopted(t *testing.T) {
	for spec, fits := range map[*api.Memcached]bool{nil: false, {Port: 11211}: false, {Port: 11212, Database: 2}: false,
		{Port: 11211, Database: 2}: true} {
		w := settled(1, 3)
		w.Spec.Adopt, w.Spec.Memcached = true, spec
		err := Begin(w.World, Release{Sets: []*appsv1.StatefulSet{firstSet(w)},
			Options: map[string]string{"LOCKSTEPD_MEMCACHED_PORT": "11211", "LOCKSTEPD_MEMCACHED_DATABASE": "2"}})
		if (err == nil) != fits || err != nil && !strings.Contains(err.Error(), "same value in memcached") {
			t.Error(spec, err)
		}
		if fits && !maps.Equal(w.WantedOptions(), w.Record.Options) {
			t.Error("the options would change:", w.Record.Options)
		}
		if w.Spec.Memcached = nil; w.WantedOptions()["memcached-port"] != "" {
			t.Error("the port would outlast the field")
		}
	}
}
