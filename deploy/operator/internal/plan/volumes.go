package plan

import (
	corev1 "k8s.io/api/core/v1"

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

// growVolumes enlarges the claims. Their template is immutable, so it then deletes the StatefulSet without its pods.
func growVolumes(w *state.World, s *state.Shard) *Step {
	if s.Stage == state.Retired || !s.SetIsLive {
		return nil
	}
	size := w.Spec.Storage.Quantity()
	for _, claim := range boundClaims(w, s) {
		if claim.Spec.Resources.Requests.Storage().Cmp(size) < 0 {
			return &Step{Action: GrowClaim, Claim: claim, Message: "growing the claim " + claim.Name}
		}
	}
	if s.Set.Spec.VolumeClaimTemplates[0].Spec.Resources.Requests.Storage().Cmp(size) < 0 {
		return &Step{Action: OrphanSet, Shard: s, Message: "recreating the StatefulSet " + w.SetName(s.Number)}
	}
	return nil
}

func awaitVolumes(w *state.World, s *state.Shard) *Step {
	for _, claim := range boundClaims(w, s) {
		if claim.Status.Capacity.Storage().Cmp(w.Spec.Storage.Quantity()) < 0 {
			return wait("the volume of the claim %s has not grown yet", claim.Name)
		}
	}
	return nil
}
