package plan

import (
	"cmp"
	"slices"
	"strings"

	"lockstep/operator/api"
	"lockstep/operator/internal/state"
)

// recoverFrom returns the pod of this shard that the annotation names, or "".
func recoverFrom(w *state.World, shard, pods int) string {
	for name := range strings.SplitSeq(w.Annotations[api.RecoverAnnotation], ",") {
		for ordinal := range pods {
			if strings.TrimSpace(name) == w.PodName(shard, ordinal) {
				return w.PodName(shard, ordinal)
			}
		}
	}
	return ""
}

// IgnoreRecoveryRequest keeps an annotation that is older than a new record from starting a recovery.
func IgnoreRecoveryRequest(w *state.World) {
	for number, shard := range w.Record.Shards {
		w.Record.Shards[number].RecoverFrom = recoverFrom(w, number, shard.Pods)
	}
}

// readRecoveryRequest acts only at the moment at which the annotation changes. So one that is forgotten, or was set
// while the shard served, can't start a recovery in a later outage.
func readRecoveryRequest(w *state.World, s *state.Shard) *Step {
	from := recoverFrom(w, s.Number, s.Pods)
	serves := s.Leader() != nil || slices.ContainsFunc(s.Replicas, func(p *state.Pod) bool { return p.Ready })
	switch {
	case from == s.RecoverFrom:
		return nil
	case s.Recovering != 0 && mayBeRecovered(s):
		return nil
	case s.Recovering != 0:
		return record("cancelling the recovery of shard "+s.Name(), func(r *state.Record) {
			r.Shards[s.Number].RecoverFrom, r.Shards[s.Number].Recovering = "", 0
		})
	case from == "" || serves || !s.MayOwnKeys():
		return record("shard "+s.Name()+" is not to be recovered", func(r *state.Record) { r.Shards[s.Number].RecoverFrom = from })
	}
	return record("recovering shard "+s.Name()+" from "+from, func(r *state.Record) {
		r.Shards[s.Number].RecoverFrom, r.Shards[s.Number].Recovering = from, max(w.Now.Unix(), s.Recovered+1)
	})
}

func survivor(s *state.Shard) *state.Pod {
	return s.Replicas[slices.IndexFunc(s.Replicas, func(p *state.Pod) bool { return p.Name == s.RecoverFrom })]
}

// mayBeRecovered is false if the survivor has not begun, or has failed.
func mayBeRecovered(s *state.Shard) bool {
	p := survivor(s)
	return p.Object == nil || p.Recovery == s.Recovering && !p.Stopped
}

// recoverShard replaces all pods by ones that run render/recover.sh. The survivor goes last, when no other old node runs.
func recoverShard(w *state.World, s *state.Shard) *Step {
	if !s.SetIsLive {
		return nil
	}
	for _, p := range s.Replicas {
		isCancelled := p.Recovery > s.Recovery() && p.Node == nil && !p.Ready
		isOld := p.Recovery < s.Recovering && p.Name != s.RecoverFrom
		if p.Object != nil && (isCancelled || isOld) {
			return &Step{Action: StopPod, Pod: p, Message: "stopping " + p.Name}
		}
	}
	if s.Recovering == 0 || slices.ContainsFunc(s.Replicas, func(p *state.Pod) bool { return p.Object == nil }) {
		return nil
	}
	switch from := survivor(s); {
	case from.Recovery != s.Recovering:
		return &Step{Action: StopPod, Pod: from, Message: "stopping " + from.Name}
	case from.Node != nil && from.Node.UUID != "" && from.Node.UUID != s.UUID:
		return record("recovered shard "+s.Name(), func(r *state.Record) {
			shard := &r.Shards[s.Number]
			shard.UUID, shard.Leaving, shard.Recovering, shard.Recovered = from.Node.UUID, 0, 0, s.Recovering
		})
	}
	return nil
}

// awaitRecovery is apart from recoverShard, so that shards that need each other can be recovered together.
func awaitRecovery(_ *state.World, s *state.Shard) *Step {
	if s.Recovering == 0 {
		return nil
	}
	p := survivor(s)
	if i := slices.IndexFunc(s.Replicas, func(p *state.Pod) bool { return p.Object == nil }); i >= 0 {
		p = s.Replicas[i]
	}
	return wait("the recovery of shard %s: %s: %s", s.Name(), p.Name, cmp.Or(p.Problem, "running"))
}

// explainOutage adds to an outage why the annotation has no effect on it.
func explainOutage(w *state.World, outage string) string {
	if names, found := w.Annotations[api.RecoverAnnotation]; found {
		return outage + ". " + api.RecoverAnnotation + "=" + names +
			" starts no recovery: it must name a pod of the shard, and be set anew during the outage"
	}
	return outage
}

func noteRecoveryRequest(w *state.World) *Step {
	if _, found := w.Annotations[api.RecoverAnnotation]; found {
		return note("no shard needs a recovery: remove the annotation %s", api.RecoverAnnotation)
	}
	return nil
}
