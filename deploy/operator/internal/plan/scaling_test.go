package plan

import (
	"testing"

	"lockstep/operator/internal/state"
)

func TestAVoterLeavesBeforeItsPodAndClaimEvenIfTheSpecGoesBack(t *testing.T) {
	w := settled(1, 5)
	w.Spec.Voters = 3
	w.expect(t, Record, "removing c-4")
	w.Spec.Voters = 5
	w.expect(t, RemoveMember, "c-4")
	w.leader().Members = w.leader().Members[:4]
	w.expect(t, Record, "stopping c-4")
	w.expect(t, DeleteClaim, "data-c-4")
	w.Claims[0] = w.Claims[0][:4]
	w.expect(t, Record, "removed c-4")
	w.expect(t, Record, "starting c-4")
}

func TestDoubtKeepsTheClaimOfAVoter(t *testing.T) {
	doubts{
		"the removal is not committed": func(w world) { w.leader().ChangePending = true },
		"a replacement runs":           func(w world) { w.leader().Replacement.State = "running" },
		"the pod still exists":         func(w world) { w.Shards[0].Surplus = 1 },
		"the pod may come back":        func(w world) { w.Shards[0].SetIsLive = false },
		"a pod that stays is down":     func(w world) { w.crash(0) },
		"a pod that stays lags":        func(w world) { w.pod(2).Node.Confirmed = false },
		"it may have another address":  func(w world) { w.leader().Members = append(w.leader().Members, state.Member{Address: "ip"}) },
	}.expectEachPrevents(t, DeleteClaim, func() world {
		w := settled(1, 3)
		w.Shards[0].Leaving, w.Claims = 3, settled(1, 5).Claims
		return w
	})
}

func TestDeadVotersCanBeRemovedButOnlyOnRequest(t *testing.T) {
	w := settled(1, 5)
	w.crash(3)
	w.crash(4)
	w.expect(t, Wait, "c-3")
	w.Spec.Voters = 3
	w.expect(t, Record, "removing c-4")
	w.expect(t, RemoveMember, "c-4")
}

func TestASpareBecomesALearnerThenAVoter(t *testing.T) {
	w := settled(1, 5)
	members := w.leader().Members
	w.leader().Members = members[:4]
	w.expect(t, Wait, "c-4 is not a voter")
	w.leader().Spares = []state.Spare{{Address: w.pod(4).Address}}
	w.expect(t, AddMember, "c-4")
	w.leader().Members, members[4].Voter = members, false
	w.expect(t, PromoteMember, "c-4")
	w.leader().Replacement.State = "running"
	w.expect(t, Wait, "c-4")
}

func TestOldClaimsAreNeitherReusedNorDeleted(t *testing.T) {
	w := settled(1, 3)
	w.Claims = settled(2, 5).Claims
	w.expectDone(t)
	w.Spec.Shards = 2
	w.expect(t, Wait, "data-c-shard-1-0 is left")
	w.Spec.Voters = 5
	w.expect(t, Wait, "data-c-3 is left")
}

func TestAShardIsDrainedBeforeItsPodsAndClaimsGo(t *testing.T) {
	w := settled(2, 3)
	w.Spec.Shards = 1
	w.expect(t, Record, "Draining")
	w.expect(t, DrainShard, "shard-1")
	w.Sharding.State = "working"
	w.expect(t, Wait, "slots are left")
	w.Sharding.State, w.Sharding.Shards, w.Shards[1].Emptied = "idle", nil, true
	w.expect(t, Record, "Retired")
	w.expect(t, DeleteSet, "shard-1")
	w.Shards[1].Set, w.Shards[1].Surplus = nil, 1
	w.expect(t, Wait, "stopping")
	w.Shards[1].Surplus = 0
	w.expect(t, DeleteClaim, "data-c-shard-1-0")
	delete(w.Claims, 1)
	w.expect(t, DeleteShard, "removed shard")
	w.expectDone(t)
}

func TestDoubtKeepsAShard(t *testing.T) {
	for _, stage := range []state.Stage{state.Draining, state.Joining} {
		doubts{
			"the list is unknown": func(w world) { w.Sharding = nil },
			"it may have keys":    func(w world) { w.Shards[1].Emptied, w.Shards[1].Leader().Node.Keys = false, 1 },
			"it does not answer":  func(w world) { w.Shards[1].Emptied, w.Shards[1].Leader().Node = false, nil },
		}.expectEachPrevents(t, Record, func() world {
			w := settled(2, 3)
			w.setStage(1, stage)
			w.Spec.Shards, w.Sharding.Shards, w.Shards[1].Emptied, w.Shards[1].Leader().Node.Shard = 1, nil, true, ""
			return w
		})
	}
}

func TestAListedShardIsDrainedWhateverTheRecordSays(t *testing.T) {
	for _, stage := range []state.Stage{state.Founding, state.Joining, state.Retired} {
		w := settled(2, 3)
		w.Spec.Shards = 1
		w.setStage(1, stage)
		w.expect(t, Record, "Draining")
	}
}

func TestACancelledDrainEndsWithARebalance(t *testing.T) {
	w := settled(2, 3)
	w.setStage(1, state.Draining)
	w.Sharding.Shards[1].Draining = true
	w.expect(t, StopMoves, "shard-1")
	w.Sharding.Shards[1].Draining = false
	w.expect(t, Record, "Serving")
	w.expect(t, Rebalance, "")
	w.Sharding.Outcome, w.Sharding.Message = "failed", "no room"
	w.expect(t, Rebalance, "no room")
	w.Sharding.Outcome = "done"
	w.expect(t, Record, "rebalanced")
	w.expectDone(t)
}

func TestVolumesGrowWithoutAQuorum(t *testing.T) {
	w := settled(1, 3)
	w.Spec.Storage.Size, w.leader().Confirmed = "20Gi", false
	w.expect(t, ResizeClaim, "data-c-0")
	for _, claim := range w.Claims[0] {
		claim.Spec.Resources.Requests["storage"] = w.Spec.Storage.Quantity()
	}
	w.expect(t, OrphanSet, "c")
}
