package plan

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"lockstep/operator/internal/render"
)

func size(text string) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(text)}
}

func (w world) setTemplate(text string) {
	w.Shards[0].Set.Spec.VolumeClaimTemplates[0].Spec.Resources.Requests = size(text)
}

// growing returns a cluster whose volumes have 10Gi, and whose spec, claims and template ask for more.
func growing(to string) world {
	w := settled(1, 3)
	w.Spec.Storage.Size = to
	w.setTemplate(to)
	for _, claim := range w.Claims[0] {
		claim.Spec.Resources.Requests = size(to)
	}
	return w
}

func TestAMistypedSizeCanBeCorrected(t *testing.T) {
	w := growing("100Ti")
	w.Claims[0][0].Status.Capacity = size("100Ti")
	if reached := SizeReached(w.World, w.Shards[0]); reached != "10Gi" {
		t.Fatal(reached)
	}
	w.Spec.Storage.Size = "10Gi"
	w.expect(t, OrphanSet, "")
	w.setTemplate("10Gi")
	w.expect(t, Wait, "storage.size above 10Gi")
	w.Spec.Storage.Size = "100Gi"
	w.setTemplate("100Gi")
	for _, claim := range w.Claims[0][1:] {
		w.expect(t, ResizeClaim, "lowering the request of the claim "+claim.Name)
		claim.Spec.Resources.Requests = size("100Gi")
	}
	for _, claim := range w.Claims[0][1:] {
		w.expect(t, Wait, "has not grown yet")
		claim.Status.Capacity = size("100Gi")
	}
	w.expect(t, Note, "data-c-0 keeps 100Ti")
	if reached := SizeReached(w.World, w.Shards[0]); reached != "100Gi" {
		t.Fatal(reached)
	}
}

func TestOnlyATooLargeClaimWithoutDataIsDeleted(t *testing.T) {
	type claim = corev1.PersistentVolumeClaim
	for name, change := range map[string]func(*claim){
		"":                   func(*claim) {},
		"it has a volume":    func(c *claim) { c.Spec.VolumeName = "v" },
		"it has lost one":    func(c *claim) { c.Status.Phase = corev1.ClaimLost },
		"it has a source":    func(c *claim) { c.Spec.DataSourceRef = &corev1.TypedObjectReference{} },
		"it selects volumes": func(c *claim) { c.Spec.Selector = &metav1.LabelSelector{} },
		"a person made it":   func(c *claim) { c.Labels = nil },
		"its size is right":  func(c *claim) { c.Spec.Resources.Requests = size("10Gi") },
	} {
		w := settled(1, 3)
		c := w.Claims[0][2]
		w.Record.Instance, c.Labels = "i", map[string]string{render.InstanceLabel: "i"}
		c.Spec.Resources.Requests, c.Status = size("100Ti"), corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimPending}
		change(c)
		if step := Next(w.World); (step != nil && step.Action == DeleteClaim) != (name == "") {
			t.Errorf("%s: %+v", name, step)
		}
	}
}

func offline() world {
	w := growing("20Gi")
	for _, claim := range w.Claims[0] {
		claim.Status.Conditions = []corev1.PersistentVolumeClaimCondition{{Status: corev1.ConditionTrue,
			Type: corev1.PersistentVolumeClaimFileSystemResizePending, LastTransitionTime: metav1.NewTime(w.Now.Add(-time.Hour))}}
	}
	return w
}

func TestEachPodRestartsOnceToGrowItsFileSystem(t *testing.T) {
	w := offline()
	w.Healthy = false // the disks are full
	for _, p := range w.Shards[0].Replicas {
		w.expect(t, EvictPod, p.Name)
		p.Object.CreationTimestamp = metav1.NewTime(w.Now)
	}
	w.Healthy = true
	w.expect(t, Wait, "see the pod's events")
	w.Claims[0][0].Status.Conditions[0] = corev1.PersistentVolumeClaimCondition{
		Type: corev1.PersistentVolumeClaimControllerResizeError, Message: "the disk is attached"}
	w.expect(t, Wait, "the disk is attached")
}

func TestAnOptionThatCannotBeSetDelaysNoGrowth(t *testing.T) {
	w := offline()
	w.Record.PendingOptions = []string{"tls-protocols"}
	w.expect(t, EvictPod, "to grow its file system")
}

func TestDoubtStopsTheRestartsForAFileSystem(t *testing.T) {
	doubts{
		"the kubelet may still do it": func(w world) { w.Now = w.Now.Add(-59 * time.Minute) },
		"the last pod still stops":    func(w world) { w.pod(2).Object = nil },
		"it has not caught up": func(w world) {
			w.pod(2).Object.CreationTimestamp, w.pod(2).Node.Confirmed = metav1.NewTime(w.Now), false
		},
	}.expectEachPrevents(t, EvictPod, offline)
}
