package controller

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"lockstep/operator/internal/plan"
	"lockstep/operator/internal/render"
)

func (p *pass) act(ctx context.Context, step *plan.Step) error {
	switch step.Action {
	case plan.Record:
		return nil
	case plan.EvictPod:
		return p.evict(ctx, step)
	case plan.DeletePod:
		return p.kube.Delete(ctx, step.Pod.Object, unchanged(step.Pod.Object))
	case plan.StopPod:
		return p.kube.Delete(ctx, step.Pod.Object, unchanged(step.Pod.Object), client.GracePeriodSeconds(5))
	case plan.DeleteClaim:
		return p.kube.Delete(ctx, step.Claim, unchanged(step.Claim))
	case plan.ResizeClaim:
		resized := step.Claim.DeepCopy()
		resized.Spec.Resources.Requests[corev1.ResourceStorage] = p.Spec.Storage.Quantity()
		return p.kube.Patch(ctx, resized, client.MergeFrom(step.Claim))
	case plan.OrphanSet:
		return p.kube.Delete(ctx, step.Shard.Set, unchanged(step.Shard.Set),
			client.PropagationPolicy(metav1.DeletePropagationOrphan))
	case plan.DeleteSet:
		return p.kube.Delete(ctx, step.Shard.Set, unchanged(step.Shard.Set))
	case plan.DeleteShard:
		return p.deleteObjects(ctx, render.Shard(&p.Cluster, step.Shard.Number))
	}
	return p.actOnNodes(ctx, step)
}

// evict respects the disruption budget, so that a restart and a drain don't take two pods at once.
func (p *pass) evict(ctx context.Context, step *plan.Step) error {
	if step.Member != 0 {
		if err := p.runAt(ctx, step.Shard.Leader(), "status", "--may-stop", fmt.Sprint(step.Member)); err != nil {
			return err
		}
	}
	pod := step.Pod.Object
	return p.kube.SubResource("eviction").Create(ctx, pod, &policyv1.Eviction{
		DeleteOptions: &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}}})
}
