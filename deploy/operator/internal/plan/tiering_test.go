package plan

import (
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"lockstep/operator/api"
	"lockstep/operator/internal/render"
)

func firstSet(w world) *appsv1.StatefulSet {
	objects := render.Shard(&w.Cluster, 0)
	return objects[len(objects)-1].(*appsv1.StatefulSet)
}

func TestEachChangeOfTieringIsARollingRestart(t *testing.T) {
	w := settled(1, 3)
	for _, tiering := range []*api.Tiering{{Size: "10G"}, {Size: "20G"}, {Size: "20G", ClassName: "ssd"}, nil} {
		w.Spec.Tiering = tiering
		w.rollOut(t)
		w.expectDone(t)
	}
}

func TestANodeLeavesATenthOfItsScratchVolumeFree(t *testing.T) {
	for class, request := range map[string]string{"": "10G", "ssd": "0"} {
		w := settled(1, 3)
		w.Spec.Tiering = &api.Tiering{Size: "10G", ClassName: class}
		pod := firstSet(w).Spec.Template.Spec
		node := pod.Containers[0]
		if !slices.Contains(node.Env, corev1.EnvVar{Name: "LOCKSTEPD_TIER_SIZE", Value: "9000000000"}) ||
			!slices.Contains(node.Env, corev1.EnvVar{Name: "LOCKSTEPD_TIER_DIR", Value: "/tier/node"}) ||
			!slices.ContainsFunc(node.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == "/tier" }) ||
			node.Resources.Requests.StorageEphemeral().String() != request {
			t.Errorf("with the class %q: %+v", class, node)
		}
		volume := pod.Volumes[slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == "tier" })]
		if class == "" && volume.EmptyDir.SizeLimit.String() != "10G" ||
			class != "" && *volume.Ephemeral.VolumeClaimTemplate.Spec.StorageClassName != class {
			t.Errorf("with the class %q: %+v", class, volume)
		}
	}
}

func TestAnEmptyDirMustFitIntoTheLimitOfEphemeralStorage(t *testing.T) {
	w := settled(1, 3)
	w.Spec.Resources.Limits = corev1.ResourceList{corev1.ResourceEphemeralStorage: resource.MustParse("10G")}
	for tiering, fits := range map[api.Tiering]bool{{Size: "10G"}: true, {Size: "10Gi"}: false, {Size: "1T", ClassName: "ssd"}: true} {
		w.Spec.Tiering = &tiering
		if err := CheckSpec(w.World); (err == nil) != fits {
			t.Error(tiering, err)
		}
	}
}

func TestAReleaseKeepsItsScratchVolumesWhenItIsAdopted(t *testing.T) {
	for tiering, fits := range map[*api.Tiering]bool{nil: false, {Size: "9G"}: false, {Size: "10G"}: true} {
		w := settled(1, 3)
		w.Spec.Adopt, w.Spec.Tiering = true, &api.Tiering{Size: "10G"}
		release := Release{Sets: []*appsv1.StatefulSet{firstSet(w)}}
		w.Spec.Tiering = tiering
		err := Begin(w.World, release)
		if (err == nil) != fits || err != nil && !strings.Contains(err.Error(), "tiering.size") {
			t.Error(tiering, err)
		}
		if _, isOption := w.Record.Options["tier-dir"]; isOption {
			t.Error("tier-dir would outlast the volume")
		}
	}
}

func TestTheBackupPodGetsTwiceTheVolumeOfANode(t *testing.T) {
	w := settled(1, 3)
	w.Spec.Backup, w.Record.HasBackupUser = &api.Backup{Location: api.Location{Repository: "s3://a/"}}, true
	scratch := func() corev1.Volume {
		objects, _ := render.Objects(&w.Cluster)
		for _, object := range objects {
			if backup, ok := object.(*appsv1.Deployment); ok {
				return backup.Spec.Template.Spec.Volumes[0]
			}
		}
		panic("there is no backup pod")
	}
	w.Spec.Tiering = &api.Tiering{Size: "10Gi"}
	if volume := scratch(); volume.EmptyDir.SizeLimit != nil {
		t.Error(volume)
	}
	w.Spec.Tiering.ClassName = "ssd"
	if volume := scratch(); volume.Ephemeral.VolumeClaimTemplate.Spec.Resources.Requests.Storage().String() != "20Gi" {
		t.Error(volume)
	}
}
