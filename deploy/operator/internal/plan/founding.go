package plan

import (
	"cmp"
	"slices"
	"strings"

	"lockstep/operator/api"
	"lockstep/operator/internal/state"
)

// checkIdentity records a shard's uuid, and stops the operator if other data answers under the shard's name.
func checkIdentity(w *state.World, s *state.Shard) *Step {
	leader := s.Leader()
	if leader == nil || leader.Node.UUID == s.UUID {
		return nil
	}
	uuid := leader.Node.UUID
	if s.UUID != "" && !slices.Contains(strings.Split(w.Annotations[api.AcceptAnnotation], ","), uuid) {
		return wait("shard %s had the uuid %s: if you have recovered it, annotate the resource with %s=%s",
			s.Name(), s.UUID, api.AcceptAnnotation, uuid)
	}
	return record("shard "+s.Name()+" has the uuid "+uuid, func(r *state.Record) {
		r.Shards[s.Number].UUID, r.Shards[s.Number].Leaving = uuid, 0
	})
}

func foundCluster(w *state.World) *Step {
	if first := w.Shards[0]; first.Stage == state.Founding {
		step := found(first, state.Serving)
		if step.Action == Wait && w.Spec.Voters < first.Pods {
			return wait("all %d founders must start: to begin with fewer, delete the resource, its claims and the Secret %s",
				first.Pods, w.RecordName())
		}
		return step
	}
	return nil
}

func found(s *state.Shard, next state.Stage) *Step {
	if s.UUID != "" {
		return enter(s, next)
	}
	if slices.ContainsFunc(s.Replicas, func(p *state.Pod) bool { return p.Node == nil }) {
		return wait("%s", s.FirstFault(s.Replicas))
	}
	return &Step{Action: Init, Shard: s, Message: "founding shard " + s.Name()}
}

// restore lets the first pod choose the restore point and the uuid, and the others follow it. No node runs before all
// volumes are filled, and no volume is filled afterwards: its node would have forgotten its votes.
func restore(w *state.World) *Step {
	isRestoring := w.Shards[0].Stage == state.Restoring
	for _, s := range w.Shards {
		for _, p := range s.Replicas {
			switch {
			case p.Restores && s.SetIsLive && (!isRestoring || isOutdated(w, p)):
				return &Step{Action: DeletePod, Pod: p, Message: "replacing the restore pod " + p.Name}
			case !isRestoring:
			case p.Restored.UUID == "":
				return wait("the restore in %s: %s", p.Name, cmp.Or(p.Problem, "running"))
			case w.Record.Restored.UUID == "":
				return record("restored "+p.Name, func(r *state.Record) { r.Restored = p.Restored })
			case p.Restored != w.Record.Restored:
				return wait("%s has restored other data than the first pod: delete it and its claim", p.Name)
			}
		}
	}
	if !isRestoring {
		return nil
	}
	return record("restored all volumes", func(r *state.Record) {
		for i := range r.Shards {
			r.Shards[i].Stage = state.Serving
		}
	})
}
