package plan

import (
	"fmt"
	"slices"

	"lockstep/operator/internal/state"
)

func isOutdated(w *state.World, p *state.Pod) bool {
	isSurvivor := slices.ContainsFunc(w.Shards, func(s *state.Shard) bool { return s.RecoverFrom == p.Name })
	return p.Object != nil && (p.Revision != w.Revision() || p.Recovers && !isSurvivor)
}

func evict(s *state.Shard, p *state.Pod) *Step {
	step := &Step{Action: EvictPod, Shard: s, Pod: p, Message: "restarting " + p.Name}
	if member := s.Leader().Node.MemberAt(p.Address); member != nil {
		step.Member = member.ID
	}
	return step
}

// restartPod rolls out a revision in a healthy cluster. The leader goes last, so that leadership moves only once.
func restartPod(w *state.World, s *state.Shard) *Step {
	if !s.SetIsLive {
		return wait("the StatefulSet %s is being updated", w.SetName(s.Number))
	}
	for _, p := range slices.Backward(s.Replicas) {
		if isOutdated(w, p) && p != s.Leader() {
			return evict(s, p)
		}
	}
	if isOutdated(w, s.Leader()) {
		return evict(s, s.Leader())
	}
	return nil
}

// restartFaultyPod lets a corrected spec reach the pod at which a rollout has stalled.
func restartFaultyPod(w *state.World, s *state.Shard) *Step {
	faulty := slices.DeleteFunc(slices.Clone(s.Replicas), func(p *state.Pod) bool { return s.Fault(p) == "" })
	if s.SetIsLive && len(faulty) == 1 && isOutdated(w, faulty[0]) && !hasUnknownMember(s.Leader().Node, s.Replicas) {
		return evict(s, faulty[0])
	}
	return nil
}

// replaceStoppedPod does the same for pods that run no node, as with a wrong image or too little memory.
// They cast no vote, so it needs no quorum. It stops at the first pod that fails with the new revision, too.
func replaceStoppedPod(w *state.World, s *state.Shard) *Step {
	isUnproven := func(p *state.Pod) bool { return p.Object == nil || p.Stopped && !isOutdated(w, p) }
	if !s.SetIsLive || s.Stage == state.Restoring || slices.ContainsFunc(s.Replicas, isUnproven) {
		return nil
	}
	for _, p := range s.Replicas {
		if isOutdated(w, p) && p.Stopped && p.Node == nil && !isConnected(s, p) {
			return &Step{Action: DeletePod, Pod: p, Message: "replacing the stopped pod " + p.Name}
		}
	}
	return nil
}

// A pod's status may be older than the start of its container.
func isConnected(s *state.Shard, p *state.Pod) bool {
	return slices.ContainsFunc(s.Replicas, func(peer *state.Pod) bool {
		return peer.Node != nil && peer.Node.MemberAt(p.Address) != nil && peer.Node.MemberAt(p.Address).Connected
	})
}

func raiseLevel(w *state.World) *Step {
	for _, s := range w.Active() {
		if s.Leader().Node.FeatureLevel < w.Spec.FeatureLevel {
			return &Step{Action: RaiseLevel, Message: fmt.Sprint("raising the feature level to ", w.Spec.FeatureLevel)}
		}
	}
	return nil
}
