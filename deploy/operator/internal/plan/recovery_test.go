package plan

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"lockstep/operator/api"
	"lockstep/operator/internal/state"
)

func withoutMajority() world {
	w := settled(1, 3)
	for _, p := range w.Shards[0].Replicas {
		p.Ready, p.Node.Confirmed = false, false
	}
	return w
}

// requestRecovery uses the token that the step shows.
func (w world) requestRecovery(pod string) {
	_, token, _ := strings.Cut(Next(w.World).Message, "@")
	w.Annotations = map[string]string{api.RecoverAnnotation: pod + "@" + token}
}

// replace expects that the pods are stopped, and makes their successors.
func (w world) replace(t *testing.T, held bool, ordinals ...int) {
	t.Helper()
	for _, ordinal := range ordinals {
		p := w.pod(ordinal)
		w.expect(t, StopPod, p.Name)
		p.Object, p.Node, p.Held = &corev1.Pod{}, nil, held
	}
}

// stopping returns a cluster whose recovery from c-2 has replaced c-0.
func stopping(t *testing.T) world {
	w := withoutMajority()
	w.requestRecovery("c-2")
	w.expect(t, Record, "recovering shard first from c-2")
	w.replace(t, true, 0)
	return w
}

// recovering returns a cluster in which only the survivor c-2 runs.
func recovering(t *testing.T) world {
	w := stopping(t)
	w.replace(t, true, 1, 2)
	w.pod(1).Object = nil // its node may still run
	w.expect(t, Wait, "the recovery of shard first: c-1")
	w.pod(1).Object = &corev1.Pod{}
	w.expect(t, Record, "giving up the old data")
	w.replace(t, false, 2)
	return w
}

func TestOtherPodsAreHeldUntilTheRecoveryIsRecorded(t *testing.T) {
	w := recovering(t)
	w.expect(t, Wait, "the recovery of shard first: c-2")
	w.pod(2).Node = &state.Node{UUID: "new"}
	w.expect(t, Record, "recovered")
	if s := w.Shards[0]; s.UUID != "new" || s.Recovery == 0 {
		t.Fatal(s.ShardRecord)
	}
	w.replace(t, false, 0, 1)
	w.expect(t, Wait, "no leader")
}

func TestTheSurvivorIsReplacedAfterTheRecovery(t *testing.T) {
	w := settled(1, 3)
	w.pod(2).Recovers = true
	w.expect(t, EvictPod, "c-2")
	w.pod(2).Recovers = false
	w.expectDone(t)
}

func TestARecoveryIsCancelledWhileOldNodesRun(t *testing.T) {
	for name, event := range map[string]func(world){
		"the majority is back":      func(w world) { w.leader().Confirmed = true },
		"a pod is ready":            func(w world) { w.pod(1).Ready = true },
		"a pod was ready meanwhile": func(w world) { w.pod(1).ReadyChanged = w.Now.Unix() + 1 },
		"the annotation is removed": func(w world) { w.Annotations = nil },
	} {
		t.Run(name, func(t *testing.T) {
			w := stopping(t)
			event(w)
			w.expect(t, Record, "cancelling")
			w.replace(t, false, 0)
			if s := w.Shards[0]; s.Recovery != 0 {
				t.Fatal(s.ShardRecord)
			}
		})
	}
}

func TestAFinalRecoveryCanOnlyChangeItsSurvivor(t *testing.T) {
	w := recovering(t)
	first := w.Shards[0].Recovery
	w.Annotations, w.pod(2).Stopped = nil, true
	w.expect(t, Wait, "=POD@")
	w.requestRecovery("c-1")
	w.expect(t, Record, "from c-1")
	w.Annotations = nil
	w.replace(t, true, 2)
	w.expect(t, Record, "giving up")
	w.replace(t, false, 1)
	if s := w.Shards[0]; s.Recovery <= first {
		t.Fatal(s.ShardRecord)
	}
}

func TestASurvivorThatAnswersIsKept(t *testing.T) {
	w := recovering(t)
	w.pod(2).Stopped = true // the pod's status lags
	w.requestRecovery("c-1")
	w.pod(2).Node = &state.Node{UUID: "new"}
	w.expect(t, Record, "recovered")
}

func TestARequestCountsOnlyForItsOutage(t *testing.T) {
	for name, event := range map[string]func(world){
		"the resource is new":       func(w world) { w.UID = "new" },
		"a pod is new":              func(w world) { w.pod(0).Object.UID = "new" },
		"a pod is missing":          func(w world) { w.pod(0).Object = nil },
		"a pod was ready meanwhile": func(w world) { w.pod(0).ReadyChanged++ },
		"a leader has written":      func(w world) { w.pod(0).Node.Last++ },
		"the operator is cut off":   func(w world) { w.pod(0).Ready = true },
		"there is no such pod":      func(w world) { w.requestRecovery("c-3") },
		"there is no token":         func(w world) { w.Annotations[api.RecoverAnnotation] = "c-2" },
	} {
		t.Run(name, func(t *testing.T) {
			w := withoutMajority()
			w.requestRecovery("c-2")
			event(w)
			w.expect(t, Wait, "no leader")
		})
	}
	w := settled(1, 3)
	w.Annotations = map[string]string{api.RecoverAnnotation: "c-2@"}
	w.expect(t, Note, "remove the annotation")
}

func TestTheStepNamesAPodOnlyIfThereIsNoChoice(t *testing.T) {
	w := withoutMajority()
	w.pod(0).Node = nil
	w.expect(t, Wait, "=POD@")
	w.pod(1).Node.UUID = ""
	w.expect(t, Wait, "=c-2@")
}
