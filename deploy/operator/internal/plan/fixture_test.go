package plan

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"lockstep/operator/api"
	"lockstep/operator/internal/render"
	"lockstep/operator/internal/state"
)

// world adds the shorthands with which tests disturb a cluster.
type world struct{ *state.World }

// settled returns the cluster "c" as it is when nothing is left to do. Pod 1 of each shard leads.
func settled(shards, voters int) world {
	w := world{&state.World{Now: time.Now(), Password: "old", Healthy: true, Sharding: &state.Sharding{State: "idle"},
		Claims: map[int][]*corev1.PersistentVolumeClaim{}}}
	w.LockstepCluster = &api.LockstepCluster{Spec: api.Spec{Image: "old", Shards: shards, Voters: voters,
		Storage: api.Storage{Size: "10Gi"}, Password: &api.Password{OverlapSeconds: 60}}}
	w.Name, w.Record = "c", state.Record{HasUser: true, Password: "old"}
	for number := range shards {
		s := &state.Shard{Number: number, SetIsLive: true,
			ShardRecord: state.ShardRecord{Stage: state.Serving, UUID: "u", Pods: voters}}
		w.Shards, w.Record.Shards = append(w.Shards, s), append(w.Record.Shards, s.ShardRecord)
		w.Sharding.Shards = append(w.Sharding.Shards, state.ShardRow{Name: s.Name()})
		objects := render.Shard(&w.Cluster, number)
		s.Set = objects[len(objects)-1].(*appsv1.StatefulSet)
		var members []state.Member
		for i := range voters {
			p := &state.Pod{Name: w.PodName(number, i), Address: w.Address(number, i), Object: &corev1.Pod{}, Ready: true,
				Revision: w.Revision(), Node: &state.Node{ID: uint64(i + 1), Role: "follower", UUID: "u", Confirmed: true,
					FeatureLevel: 9, Shard: s.Name(), Login: state.Login{User: state.User}}}
			claim := s.Set.Spec.VolumeClaimTemplates[0].DeepCopy()
			claim.Name, claim.Status.Phase, claim.Status.Capacity = "data-"+p.Name, corev1.ClaimBound, claim.Spec.Resources.Requests
			s.Replicas, w.Claims[number] = append(s.Replicas, p), append(w.Claims[number], claim)
			members = append(members, state.Member{ID: p.Node.ID, Address: p.Address, Voter: true, Connected: true})
		}
		s.Replicas[1].Node.Role, s.Replicas[1].Node.Members = "leader", members
	}
	return w
}

func (w world) pod(ordinal int) *state.Pod { return w.Shards[0].Replicas[ordinal] }
func (w world) leader() *state.Node        { return w.pod(1).Node }

func (w world) crash(ordinal int) {
	w.pod(ordinal).Node, w.pod(ordinal).Stopped, w.leader().Members[ordinal].Connected = nil, true, false
}

func (w world) setStage(shard int, stage state.Stage) {
	w.Shards[shard].Stage, w.Record.Shards[shard].Stage = stage, stage
}

// expect checks the next step, and applies it to the record.
func (w world) expect(t *testing.T, action Action, text string) {
	t.Helper()
	step := Next(w.World)
	if step == nil || step.Action != action || !strings.Contains(step.Message, text) {
		t.Fatalf("the step is %+v, not %s with %q", step, action, text)
	}
	if step.Then != nil {
		step.Then(&w.Record)
	}
	w.Shards = w.Shards[:min(len(w.Shards), len(w.Record.Shards))]
	for i, s := range w.Shards {
		s.ShardRecord = w.Record.Shards[i]
		s.Replicas = s.Replicas[:min(s.Pods, len(s.Replicas))]
	}
}

// rollOut expects the restart of the three pods of the first shard.
func (w world) rollOut(t *testing.T) {
	t.Helper()
	for _, ordinal := range []int{2, 0, 1} {
		w.expect(t, EvictPod, w.pod(ordinal).Name)
		w.pod(ordinal).Revision = w.Revision()
	}
}

func (w world) expectDone(t *testing.T) {
	t.Helper()
	if step := Next(w.World); step != nil {
		t.Fatalf("there is a step: %+v", step)
	}
}

type doubts map[string]func(world)

// expectEachPrevents shows that the action is due in a prepared world, and that each doubt alone makes the plan wait.
func (d doubts) expectEachPrevents(t *testing.T, action Action, prepare func() world) {
	prepare().expect(t, action, "")
	d["the leader has no quorum"] = func(w world) { w.leader().Confirmed = false }
	d["the leader does not answer"] = func(w world) { w.pod(1).Node = nil; w.pod(0).Node = nil }
	d["other data answers"] = func(w world) { w.leader().UUID = "other" }
	for name, doubt := range d {
		t.Run(name, func(t *testing.T) {
			w := prepare()
			doubt(w)
			w.expect(t, Wait, "")
		})
	}
}
