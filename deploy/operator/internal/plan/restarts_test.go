package plan

import (
	"testing"

	"lockstep/operator/api"
)

func TestTheLeaderRestartsLastAndTheLevelRisesAfterwards(t *testing.T) {
	w := settled(1, 3)
	w.Spec.Image, w.Spec.FeatureLevel = "new", 10
	for _, ordinal := range []int{2, 0, 1} {
		if step := Next(w.World); step.Member != w.pod(ordinal).Node.ID {
			t.Fatalf("--may-stop would ask for node %d", step.Member)
		}
		w.expect(t, EvictPod, w.pod(ordinal).Name)
		w.pod(ordinal).Revision = w.Revision()
	}
	w.expect(t, RaiseLevel, "10")
	w.Spec.FeatureLevel = 0
	w.expectDone(t)
}

func TestDoubtStopsARollout(t *testing.T) {
	doubts{
		"the last pod is ready but lags": func(w world) { w.pod(2).Node.Confirmed = false },
		"it is not ready":                func(w world) { w.pod(2).Ready = false },
		"it is terminating":              func(w world) { w.pod(2).Object = nil },
		"it does not answer":             func(w world) { w.pod(2).Node = nil },
		"it has another id":              func(w world) { w.pod(2).Node.ID = 9 },
		"it fails, and an old pod too":   func(w world) { w.crash(2); w.crash(0) },
		"status has failed":              func(w world) { w.Healthy = false },
		"members are changing":           func(w world) { w.leader().ChangePending = true },
		"the template is not in force":   func(w world) { w.Shards[0].SetIsLive = false },
		"another shard has no leader":    func(w world) { w.Shards[1].Leader().Node = nil },
	}.expectEachPrevents(t, EvictPod, func() world {
		w := settled(2, 3)
		w.Spec.Image = "new"
		w.pod(2).Revision = w.Revision()
		return w
	})
}

func TestOnlyAPodThatSurelyRunsNoNodeGoesWithoutAsking(t *testing.T) {
	w := settled(1, 3)
	w.crash(2)
	w.pod(2).Revision = "wrong image"
	w.expect(t, DeletePod, "c-2")
	w.leader().Members[2].Connected = true
	w.expect(t, EvictPod, "c-2")
	w.leader().Members[2].Connected, w.pod(2).Stopped = false, false
	w.expect(t, EvictPod, "c-2")
}

// If this value changes, a new version of the operator restarts all nodes.
func TestTheRevisionIsStable(t *testing.T) {
	if revision := settled(1, 3).Revision(); revision != "2a9b00fd7a916510" {
		t.Fatal(revision)
	}
}

func TestAnOptionThatIsTakenBackHalfwayIsSetAgain(t *testing.T) {
	w := settled(1, 3)
	w.Spec.Options = map[string]api.OptionValue{"timeout": "5"}
	w.expect(t, Record, "options")
	w.Spec.Options = nil
	w.expect(t, Record, "options")
	w.expect(t, SetOptions, "timeout")
	w.expectDone(t)
}
