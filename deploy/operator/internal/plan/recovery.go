package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"lockstep/operator/api"
	"lockstep/operator/internal/state"
)

// A recovery has three steps, each of which is recorded:
//
//  1. All pods of the shard are replaced by held ones, which run no node. This can be cancelled.
//  2. When all are held, it becomes final: no node starts on the old data again. Only the survivor runs.
//  3. When the survivor answers with a new uuid, the held pods are replaced by ones that join it.

func isMissing(p *state.Pod) bool { return p.Object == nil }

func serves(s *state.Shard) bool {
	return s.Leader() != nil || slices.ContainsFunc(s.Replicas, func(p *state.Pod) bool { return p.Ready })
}

func survivor(s *state.Shard) *state.Pod {
	return s.Replicas[slices.IndexFunc(s.Replicas, func(p *state.Pod) bool { return p.Name == s.RecoverFrom })]
}

// isStuck is true if the survivor should run, but has failed or can't start.
func isStuck(s *state.Shard) bool {
	p := survivor(s)
	return s.SurvivorMayRun() && !p.Held && p.Stopped && p.Node == nil
}

// outageToken identifies the shard's outage, and is empty if no recovery may begin. It covers what a leader changes:
// the logs, and the readiness of the pods. So it expires even if the operator has not seen that leader.
func outageToken(w *state.World, s *state.Shard) string {
	if !s.MayOwnKeys() || serves(s) || slices.ContainsFunc(s.Replicas, isMissing) || s.RecoverFrom != "" && !isStuck(s) {
		return ""
	}
	facts := []any{w.UID, s.UUID, s.Recovering}
	for _, p := range s.Replicas {
		facts = append(facts, p.Object.UID, p.ReadyChanged)
		if p.Node != nil {
			facts = append(facts, p.Node.Last)
		}
	}
	return state.Hash(facts...)
}

// request returns the pod of this shard that the annotation names, and its token.
func request(w *state.World, s *state.Shard) (pod, token string) {
	for entry := range strings.SplitSeq(w.Annotations[api.RecoverAnnotation], ",") {
		pod, token, _ = strings.Cut(strings.TrimSpace(entry), "@")
		if slices.ContainsFunc(s.Replicas, func(p *state.Pod) bool { return p.Name == pod }) {
			return pod, token
		}
	}
	return "", ""
}

// beginRecovery also lets another pod take over from a survivor that fails.
func beginRecovery(w *state.World, s *state.Shard) *Step {
	from, token := request(w, s)
	if token == "" || token != outageToken(w, s) || from == s.RecoverFrom {
		return nil
	}
	return record("recovering shard "+s.Name()+" from "+from, func(r *state.Record) {
		r.Shards[s.Number].RecoverFrom, r.Shards[s.Number].Recovering = from, max(w.Now.Unix(), s.Recovery+1)
	})
}

func cancelRecovery(w *state.World, s *state.Shard) *Step {
	from, _ := request(w, s)
	hasServed := func(p *state.Pod) bool { return !p.Held && p.ReadyChanged > s.Recovering }
	isStillWanted := from == s.RecoverFrom && !serves(s) && !slices.ContainsFunc(s.Replicas, hasServed)
	if s.RecoverFrom == "" || s.IsFinal || isStillWanted {
		return nil
	}
	return record("cancelling the recovery of shard "+s.Name(), func(r *state.Record) {
		r.Shards[s.Number].RecoverFrom, r.Shards[s.Number].Recovering = "", 0
	})
}

func recoverShard(_ *state.World, s *state.Shard) *Step {
	if !s.SetIsLive {
		return nil
	}
	for _, p := range s.Replicas {
		mustBeHeld := s.RecoverFrom != "" && !(s.SurvivorMayRun() && p.Name == s.RecoverFrom)
		if p.Object != nil && p.Held != mustBeHeld {
			return &Step{Action: StopPod, Pod: p, Message: "stopping " + p.Name}
		}
	}
	switch {
	case s.RecoverFrom == "":
	case s.SurvivorMayRun():
		if node := survivor(s).Node; node != nil && node.UUID != "" && node.UUID != s.UUID {
			return record("recovered shard "+s.Name(), func(r *state.Record) {
				shard := &r.Shards[s.Number]
				shard.UUID, shard.Leaving, shard.RecoverFrom, shard.Recovering, shard.IsFinal = node.UUID, 0, "", 0, false
			})
		}
	case !slices.ContainsFunc(s.Replicas, isMissing):
		return record("giving up the old data of shard "+s.Name(), func(r *state.Record) {
			r.Shards[s.Number].Recovery, r.Shards[s.Number].IsFinal = s.Recovering, true
		})
	}
	return nil
}

// awaitRecovery is apart from recoverShard, so that shards that need each other can be recovered together.
func awaitRecovery(w *state.World, s *state.Shard) *Step {
	if s.RecoverFrom == "" {
		return nil
	}
	p := survivor(s)
	if i := slices.IndexFunc(s.Replicas, isMissing); i >= 0 {
		p = s.Replicas[i]
	}
	problem := fmt.Sprintf("the recovery of shard %s: %s: %s", s.Name(), p.Name, cmp.Or(p.Problem, "running"))
	return wait("%s", offerRecovery(w, problem))
}

// onlySurvivor is a placeholder unless exactly one pod answers with the shard's data. The operator can't rank several:
// that needs the term of a log's last entry, which the status of a node lacks.
func onlySurvivor(s *state.Shard) string {
	lacksData := func(p *state.Pod) bool { return p.Node == nil || p.Node.UUID != s.UUID }
	pods := slices.DeleteFunc(slices.Clone(s.Replicas), lacksData)
	if len(pods) != 1 {
		return "POD"
	}
	return pods[0].Name
}

// offerRecovery adds to a problem the command that recovers the shards which are down.
func offerRecovery(w *state.World, problem string) string {
	var requests []string
	for _, s := range w.Shards {
		if token := outageToken(w, s); token != "" {
			requests = append(requests, onlySurvivor(s)+"@"+token)
		}
	}
	if requests == nil {
		return problem
	}
	return fmt.Sprintf("%.300s. Only if most volumes are lost for good, since this can lose writes: "+
		"kubectl annotate --overwrite -n %s lockstepcluster %s %s=%s",
		problem, w.Namespace, w.Name, api.RecoverAnnotation, strings.Join(requests, ","))
}

func noteRecoveryRequest(w *state.World) *Step {
	if _, found := w.Annotations[api.RecoverAnnotation]; found {
		return note("no shard needs a recovery: remove the annotation %s", api.RecoverAnnotation)
	}
	return nil
}
