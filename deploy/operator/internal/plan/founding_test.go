package plan

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"lockstep/operator/api"
	"lockstep/operator/internal/state"
)

func TestAClusterIsFoundedOnlyOnce(t *testing.T) {
	w := settled(1, 3)
	w.setStage(0, state.Founding)
	w.Shards[0].UUID, w.Record.Shards[0].UUID, w.leader().Role = "", "", "waiting"
	w.expect(t, Init, "first")
	w.leader().Role = "leader"
	w.expect(t, Record, "uuid")
	w.leader().Role = "waiting" // all volumes are lost
	w.expect(t, Record, "Serving")
	w.expect(t, Wait, "no leader")
}

func TestFewerVotersDuringTheFoundingAreExplained(t *testing.T) {
	w := settled(1, 5)
	w.setStage(0, state.Founding)
	w.Shards[0].UUID, w.Record.Shards[0].UUID, w.leader().Role = "", "", "waiting"
	w.crash(4)
	w.expect(t, Wait, "c-4")
	w.Spec.Voters = 3
	w.expect(t, Wait, "all 5 founders")
}

func TestNoNodeRunsBeforeAllVolumesHaveTheSameRestore(t *testing.T) {
	w, result := settled(1, 3), state.RestoreResult{UUID: "u", Data: "d"}
	w.setStage(0, state.Restoring)
	w.pod(0).Restores, w.pod(0).Restored = true, result
	w.expect(t, Record, "restored c-0")
	w.expect(t, Wait, "c-1")
	w.pod(1).Restored, w.pod(2).Restored = result, state.RestoreResult{UUID: "u", Data: "other"}
	w.expect(t, Wait, "c-2 has restored other data")
	w.pod(2).Restored = result
	w.expect(t, Record, "restored all")
	w.expect(t, DeletePod, "c-0")
}

func TestOnlyASpecThatDescribesTheReleaseAdoptsIt(t *testing.T) {
	for reason, change := range map[string]func(*api.Spec, *Release){
		"":                 func(*api.Spec, *Release) {},
		"set adopt":        func(s *api.Spec, _ *Release) { s.Adopt = false },
		"no StatefulSet":   func(_ *api.Spec, r *Release) { r.Sets, r.IsFromChart = nil, true },
		"data-c-shard-1-0": func(s *api.Spec, r *Release) { s.Shards, r.Sets = 1, nil },
		"use their data":   func(s *api.Spec, r *Release) { s.Adopt, r.Sets = false, nil },
		"2 shards":         func(s *api.Spec, _ *Release) { s.Shards = 1 },
		"5 replicas":       func(s *api.Spec, _ *Release) { s.Voters = 3 },
		"has backups":      func(_ *api.Spec, r *Release) { r.HasBackup = true },
		"larger volumes":   func(s *api.Spec, _ *Release) { s.Storage.Size = "1Gi" },
		"in password":      func(s *api.Spec, _ *Release) { s.Password = nil },
		"in tls":           func(s *api.Spec, _ *Release) { s.TLS = &api.TLS{} },
		"more memory": func(s *api.Spec, _ *Release) {
			s.Resources.Limits = corev1.ResourceList{"memory": resource.MustParse("1Gi")}
		},
		"is not from": func(_ *api.Spec, r *Release) { r.Sets[1].Spec.VolumeClaimTemplates = nil },
		"has a region": func(_ *api.Spec, r *Release) {
			node := &r.Sets[0].Spec.Template.Spec.Containers[0]
			node.Env = append(node.Env, corev1.EnvVar{Name: "SPARE", Value: "host:7379 eu"})
		},
	} {
		w := settled(2, 5)
		w.Spec.Adopt = true
		release := Release{Sets: []*appsv1.StatefulSet{w.Shards[0].Set, w.Shards[1].Set}}
		change(&w.Spec, &release)
		if err := Begin(w.World, release); (err == nil) != (reason == "") || err != nil && !strings.Contains(err.Error(), reason) {
			t.Errorf("%v instead of %q", err, reason)
		}
	}
}

func TestARestoreOverKeptVolumesIsRefused(t *testing.T) {
	w := settled(1, 3)
	w.Spec.RestoreFrom = &api.Restore{}
	if err := CheckRecord(w.World); err == nil || !strings.Contains(err.Error(), "restoreFrom") {
		t.Fatal(err)
	}
}

func TestHostNamesMustFitIntoAMember(t *testing.T) {
	w := settled(1, 3)
	w.Name, w.Namespace = strings.Repeat("a", 41), "default"
	for shards, fits := range map[int]bool{1: true, 10: true, 11: false} {
		w.Spec.Shards = shards
		if err := CheckSpec(w.World); (err == nil) != fits {
			t.Error(shards, err)
		}
	}
}
