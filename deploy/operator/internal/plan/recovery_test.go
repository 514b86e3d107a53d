package plan

import (
	"testing"

	"lockstep/operator/api"
	"lockstep/operator/internal/state"
)

func (w world) loseMajority() {
	for _, p := range w.Shards[0].Replicas {
		p.Ready, p.Node.Confirmed = false, false
	}
}

func (w world) requestRecovery(pods string) {
	w.Annotations = map[string]string{api.RecoverAnnotation: pods}
}

// recovering returns a cluster whose pods have all been replaced for a recovery from c-0.
func recovering(t *testing.T) world {
	w := settled(1, 3)
	w.loseMajority()
	w.expect(t, Wait, "no leader")
	w.requestRecovery("c-0")
	w.expect(t, Record, "recovering shard first from c-0")
	for _, p := range []*state.Pod{w.pod(1), w.pod(2), w.pod(0)} {
		w.expect(t, StopPod, p.Name)
		object := p.Object
		p.Object = nil
		if p != w.pod(1) {
			w.expect(t, Wait, "the recovery of shard first: "+p.Name)
		}
		p.Object, p.Node, p.Recovery = object, nil, w.Shards[0].Recovering
	}
	return w
}

func TestARecoveryRunsOnce(t *testing.T) {
	w := recovering(t)
	w.pod(0).Node = &state.Node{UUID: "new"}
	w.expect(t, Record, "recovered")
	if s := w.Shards[0]; s.UUID != "new" || s.Recovery() != w.pod(0).Recovery {
		t.Fatal(s.ShardRecord)
	}
	w.expect(t, Wait, "starts no recovery")
}

func TestOnlyARecoveryThatFailsCanBeCancelled(t *testing.T) {
	w := recovering(t)
	w.Annotations = nil
	w.expect(t, Wait, "the recovery")
	w.pod(0).Stopped = true
	w.expect(t, Record, "cancelling")
	for _, p := range w.Shards[0].Replicas {
		w.expect(t, StopPod, p.Name)
		p.Recovery = 0
	}
	w.expect(t, Wait, "no leader")
}

func TestAnOldOrMistypedAnnotationRecoversNothing(t *testing.T) {
	for name, before := range map[string]func(*testing.T, world){
		"the shard served": func(t *testing.T, w world) {
			w.expect(t, Record, "not to be recovered")
			w.expect(t, Note, "remove the annotation")
		},
		"only the operator was cut off": func(t *testing.T, w world) {
			w.leader().Confirmed = false
			w.expect(t, Record, "not to be recovered")
		},
		"the record is new": func(_ *testing.T, w world) {
			IgnoreRecoveryRequest(w.World)
			w.Shards[0].ShardRecord = w.Record.Shards[0]
		},
		"there is no such pod": func(_ *testing.T, w world) { w.requestRecovery("c-3") },
	} {
		t.Run(name, func(t *testing.T) {
			w := settled(1, 3)
			w.requestRecovery("c-0")
			before(t, w)
			w.loseMajority()
			w.expect(t, Wait, "starts no recovery")
		})
	}
}

func TestPodsOfARecoveredShardOutliveTheRecord(t *testing.T) {
	w := settled(1, 3)
	w.pod(0).Recovery = 1
	w.expectDone(t)
}
