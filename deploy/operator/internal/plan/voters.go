package plan

import (
	"slices"

	"lockstep/operator/internal/state"
)

// addPod starts one pod at a time, because spares are not ready and so use up the disruption budget.
func addPod(w *state.World, s *state.Shard) *Step {
	if s.Pods >= w.Spec.Voters {
		return nil
	}
	name := w.PodName(s.Number, s.Pods)
	if claim := claimOf(w, s, name); claim != nil {
		return wait("the claim %s is left from an earlier node: delete it", claim.Name)
	}
	return record("starting "+name, func(r *state.Record) { r.Shards[s.Number].Pods++ })
}

// admitVoter makes spares learners, and learners voters. The server itself replaces a member that has lost its volume.
func admitVoter(_ *state.World, s *state.Shard) *Step {
	leader := s.Leader().Node
	if leader.IsChanging() {
		return nil
	}
	for _, p := range s.Replicas {
		member := leader.MemberAt(p.Address)
		switch {
		case member != nil && !member.Voter && p.Node != nil:
			return &Step{Action: PromoteMember, Shard: s, Member: member.ID, Message: "promoting " + p.Name}
		case member == nil && isSpare(leader, p):
			return &Step{Action: AddMember, Shard: s, Pod: p, Message: "adding " + p.Name + " as a learner"}
		}
	}
	return nil
}

func isSpare(leader *state.Node, p *state.Pod) bool {
	return slices.ContainsFunc(leader.Spares, func(spare state.Spare) bool { return spare.Address == p.Address })
}

// removeVoter removes the last pod's member, then the pod, then its claim. A removal that has begun is finished
// even if the spec goes back, because a removed node can't rejoin with its data.
func removeVoter(w *state.World, s *state.Shard) *Step {
	if s.Leaving == 0 && s.Pods <= w.Spec.Voters {
		return nil
	}
	ordinal := s.Leaving
	if ordinal == 0 {
		ordinal = s.Pods - 1
	}
	if s.FirstFault(s.Replicas[:min(ordinal, w.Spec.Voters)]) != "" {
		return nil // the pods that stay are repaired first, and awaitHealth reports them
	}
	name, leader := w.PodName(s.Number, ordinal), s.Leader().Node
	member, claim := leader.MemberAt(w.Address(s.Number, ordinal)), claimOf(w, s, name)
	switch {
	case s.Leaving == 0:
		return record("removing "+name, func(r *state.Record) { r.Shards[s.Number].Leaving = ordinal })
	case member != nil:
		return &Step{Action: RemoveMember, Shard: s, Member: member.ID, Message: "removing the member " + name}
	case leader.IsChanging() || hasUnknownMember(leader, s.Replicas[:ordinal]):
		return wait("the members of shard %s are changing, or one has an unknown address", s.Name())
	case s.Pods > ordinal:
		return record("stopping "+name, func(r *state.Record) { r.Shards[s.Number].Pods = ordinal })
	case s.Surplus > 0 || !s.SetIsLive:
		return wait("%s is stopping", name)
	case claim != nil:
		return deleteClaim(claim)
	}
	return record("removed "+name, func(r *state.Record) { r.Shards[s.Number].Leaving = 0 })
}

// A member that a person has added under another spelling of its address may be the pod that is leaving.
func hasUnknownMember(leader *state.Node, pods []*state.Pod) bool {
	return slices.ContainsFunc(leader.Members, func(m state.Member) bool {
		return !slices.ContainsFunc(pods, func(p *state.Pod) bool { return p.Address == m.Address })
	})
}
