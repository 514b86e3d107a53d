package plan

import (
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"lockstep/operator/internal/render"
	"lockstep/operator/internal/state"
)

func claimOf(w *state.World, s *state.Shard, pod string) *corev1.PersistentVolumeClaim {
	for _, claim := range w.Claims[s.Number] {
		if claim.Name == "data-"+pod {
			return claim
		}
	}
	return nil
}

func deleteClaim(claim *corev1.PersistentVolumeClaim) *Step {
	if claim.DeletionTimestamp != nil {
		return wait("the claim %s is being deleted", claim.Name)
	}
	return &Step{Action: DeleteClaim, Claim: claim, Message: "deleting the claim " + claim.Name}
}

func boundClaims(w *state.World, s *state.Shard) (claims []*corev1.PersistentVolumeClaim) {
	for _, p := range s.Replicas {
		if c := claimOf(w, s, p.Name); c != nil && c.DeletionTimestamp == nil && c.Status.Phase == corev1.ClaimBound {
			claims = append(claims, c)
		}
	}
	return claims
}

func requested(claim *corev1.PersistentVolumeClaim) *resource.Quantity {
	return claim.Spec.Resources.Requests.Storage()
}

// growVolumes enlarges the claims. Their template is immutable, so it then deletes the StatefulSet without its pods.
func growVolumes(w *state.World, s *state.Shard) *Step {
	if s.Stage == state.Retired || !s.SetIsLive {
		return nil
	}
	size := w.Spec.Storage.Quantity()
	for _, claim := range boundClaims(w, s) {
		if requested(claim).Cmp(size) < 0 {
			return &Step{Action: ResizeClaim, Claim: claim, Message: "growing the claim " + claim.Name}
		}
	}
	if requested(&s.Set.Spec.VolumeClaimTemplates[0]).Cmp(size) != 0 {
		return &Step{Action: OrphanSet, Shard: s, Message: "recreating the StatefulSet " + w.SetName(s.Number)}
	}
	for _, p := range s.Replicas {
		if claim := claimOf(w, s, p.Name); claim != nil && isUnprovisioned(w, claim) && requested(claim).Cmp(size) > 0 {
			return deleteClaim(claim) // its size is immutable, and the StatefulSet makes another
		}
	}
	return nil
}

// isUnprovisioned is true of a claim from the template that has no volume, and so no data.
func isUnprovisioned(w *state.World, claim *corev1.PersistentVolumeClaim) bool {
	return claim.Status.Phase == corev1.ClaimPending && claim.Spec.VolumeName == "" && claim.DeletionTimestamp == nil &&
		claim.Spec.DataSourceRef == nil && claim.Spec.Selector == nil && claim.Labels[render.InstanceLabel] == w.Record.Instance
}

// The kubelet needs up to this long to grow a mounted file system, if the driver can do that.
const onlineResizeTime = 2 * time.Minute

// remountVolume restarts a pod once if its file system grows only when it is mounted again. A full disk makes the
// cluster unhealthy, so it asks only that the other pods of the shard have caught up.
func remountVolume(w *state.World, s *state.Shard) *Step {
	for i, p := range s.Replicas {
		claim := claimOf(w, s, p.Name)
		if claim == nil || p.Object == nil || !s.SetIsLive || s.FirstFault(slices.Concat(s.Replicas[:i], s.Replicas[i+1:])) != "" {
			continue
		}
		for _, c := range claim.Status.Conditions {
			if c.Type == corev1.PersistentVolumeClaimFileSystemResizePending && c.Status == corev1.ConditionTrue &&
				w.Now.Sub(c.LastTransitionTime.Time) > onlineResizeTime && !p.Object.CreationTimestamp.After(c.LastTransitionTime.Time) {
				step := evict(s, p)
				step.Message += " to grow its file system"
				return step
			}
		}
	}
	return nil
}

// lowerRequest corrects a resize that has not succeeded. Kubernetes before 1.32 refuses that.
func lowerRequest(w *state.World, s *state.Shard) *Step {
	size := w.Spec.Storage.Quantity()
	for _, claim := range boundClaims(w, s) {
		if claim.Status.Capacity.Storage().Cmp(size) < 0 && requested(claim).Cmp(size) > 0 {
			return &Step{Action: ResizeClaim, Claim: claim, Message: "lowering the request of the claim " + claim.Name}
		}
	}
	return nil
}

func awaitVolumes(w *state.World, s *state.Shard) *Step {
	size := w.Spec.Storage.Quantity()
	for _, claim := range boundClaims(w, s) {
		switch capacity := claim.Status.Capacity.Storage(); {
		case capacity.Cmp(size) < 0:
			return wait("the volume of the claim %s has not grown yet: %s", claim.Name, whyNotGrown(claim))
		case capacity.Cmp(*requested(claim)) < 0:
			return wait("the claim %s still asks for %s: to cancel that, Kubernetes needs a storage.size above %s",
				claim.Name, requested(claim), capacity)
		}
	}
	return nil
}

func whyNotGrown(claim *corev1.PersistentVolumeClaim) string {
	why := "if that lasts, see its events. A driver that grows only detached volumes needs each volume replaced"
	for _, c := range claim.Status.Conditions {
		switch c.Type {
		case corev1.PersistentVolumeClaimControllerResizeError, corev1.PersistentVolumeClaimNodeResizeError:
			return c.Message + ": correct storage.size, or replace the volume"
		case corev1.PersistentVolumeClaimFileSystemResizePending:
			why = "its file system is still to be resized; if that lasts after one restart of the pod, see the pod's events"
		}
	}
	return why
}

func noteLargerVolume(w *state.World, s *state.Shard) *Step {
	for _, claim := range boundClaims(w, s) {
		if requested(claim).Cmp(w.Spec.Storage.Quantity()) > 0 {
			return note("volumes can't shrink: the claim %s keeps %s until you replace it", claim.Name, requested(claim))
		}
	}
	return nil
}

// SizeReached returns the size of the template, or less until all volumes have grown to it. The resource refuses to
// go below that. It is empty while a claim has no volume.
func SizeReached(w *state.World, s *state.Shard) string {
	size := requested(&s.Set.Spec.VolumeClaimTemplates[0])
	for _, claim := range slices.Concat(slices.Collect(maps.Values(w.Claims))...) {
		if capacity := claim.Status.Capacity.Storage(); capacity.Cmp(*size) < 0 {
			size = capacity
		}
	}
	if size.IsZero() || len(w.Claims) == 0 {
		return ""
	}
	return size.String()
}
