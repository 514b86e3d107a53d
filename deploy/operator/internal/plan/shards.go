package plan

import (
	"strings"

	"lockstep/operator/internal/state"
)

func addShard(w *state.World) *Step {
	number := len(w.Shards)
	if number >= w.Spec.Shards {
		return nil
	}
	if claims := w.Claims[number]; len(claims) > 0 {
		return wait("the claim %s is left from an earlier shard: delete it", claims[0].Name)
	}
	return record("starting shard "+state.ShardName(number), func(r *state.Record) {
		r.Shards = append(r.Shards, state.ShardRecord{Stage: state.Founding, Pods: w.Spec.Voters})
	})
}

func joinShard(w *state.World, s *state.Shard) *Step {
	switch {
	case s.Stage == state.Founding:
		return found(s, state.Joining)
	case s.Stage == state.Serving && w.IsOutside(s):
		return wait("the cluster does not list shard %s: add it with `lockstep shard add`, or lower shards", s.Name())
	case s.Stage != state.Joining:
		return nil
	case w.Row(s) != nil:
		return enter(s, state.Serving)
	case w.Sharding == nil:
		return wait("the list of shards is unknown: %s", w.Problem)
	case s.Leader() == nil:
		return wait("%s", s.FirstFault(s.Replicas))
	}
	return &Step{Action: AddShard, Shard: s, Message: "adding shard " + s.Name()}
}

// rebalance runs only after shards were added, so that slots otherwise stay where a person has put them.
func rebalance(w *state.World) *Step {
	switch {
	case w.Record.Rebalance == "":
		return nil
	case w.Sharding.State != "idle":
		return awaitMoves(w)
	case len(w.Shards) > 1 && (w.Record.Rebalance == state.RebalanceDue || w.Sharding.Outcome == "failed"):
		return &Step{Action: Rebalance, Message: "rebalancing" + lastFailure(w),
			Then: func(r *state.Record) { r.Rebalance = state.RebalanceStarted }}
	}
	return record("rebalanced", func(r *state.Record) { r.Rebalance = "" })
}

func awaitMoves(w *state.World) *Step {
	return wait("%d slots are left to move%s", w.Sharding.SlotsLeft, strings.TrimSuffix(": "+w.Sharding.Message, ": "))
}

func lastFailure(w *state.World) string {
	if w.Sharding.Outcome != "failed" {
		return ""
	}
	return " after a failure: " + w.Sharding.Message
}

// removeShard drains the last shard, then deletes its pods, then its claims.
func removeShard(w *state.World) *Step {
	s := w.Shards[len(w.Shards)-1]
	switch {
	case s.Number < w.Spec.Shards && s.Stage != state.Draining && s.Stage != state.Retired:
		return nil
	case w.Sharding == nil:
		return wait("the list of shards is unknown: %s", w.Problem)
	case s.Stage == state.Draining:
		return drain(w, s)
	case s.Stage == state.Serving || !w.IsOutside(s):
		return enter(s, state.Draining)
	case s.Stage == state.Retired:
		return discard(w, s)
	case s.Stage == state.Founding || s.Leader() != nil && s.Leader().Node.Shard == "" && s.Leader().Node.Keys == 0:
		return enter(s, state.Retired)
	}
	return wait("shard %s has not confirmed that it has never joined", s.Name())
}

// drain needs two witnesses: the cluster no longer lists the shard, and the shard itself says that it has no slots.
func drain(w *state.World, s *state.Shard) *Step {
	row, isWanted := w.Row(s), s.Number < w.Spec.Shards
	switch {
	case row == nil && s.Emptied:
		return enter(s, state.Retired)
	case row == nil:
		return wait("shard %s has not confirmed that it is empty", s.Name())
	case isWanted && row.Draining:
		return &Step{Action: StopMoves, Message: "cancelling the removal of shard " + s.Name()}
	case w.Sharding.State != "idle":
		return awaitMoves(w)
	case isWanted:
		return enter(s, state.Serving)
	}
	return &Step{Action: DrainShard, Shard: s, Message: "draining shard " + s.Name() + lastFailure(w)}
}

// The Services go last, because the pods need their DNS names to stop.
func discard(w *state.World, s *state.Shard) *Step {
	if s.Set != nil {
		return &Step{Action: DeleteSet, Shard: s, Message: "stopping shard " + s.Name()}
	}
	if s.Surplus > 0 {
		return wait("the pods of shard %s are stopping", s.Name())
	}
	if claims := w.Claims[s.Number]; len(claims) > 0 {
		return deleteClaim(claims[0])
	}
	return &Step{Action: DeleteShard, Shard: s, Message: "removed shard " + s.Name(),
		Then: func(r *state.Record) { r.Shards = r.Shards[:s.Number] }}
}
