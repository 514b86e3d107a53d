// Package plan chooses the next step from what a pass has observed. It does no I/O.
//
// Every step can be repeated, since the operator may crash between a step and its record.
package plan

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"lockstep/operator/internal/state"
)

// Action is what a step does to Kubernetes or to the nodes.
type Action string

const (
	Wait   Action = "Wait"
	Note   Action = "Note"   // the cluster is ready, but a person should know something
	Record Action = "Record" // only the record changes, and with it the objects that are rendered from it

	EvictPod    Action = "EvictPod" // only if `lockstep status --may-stop` agrees
	DeletePod   Action = "DeletePod"
	StopPod     Action = "StopPod"   // without waiting for a majority that is lost
	ResizeClaim Action = "GrowClaim" // to storage.size, which may also lower its request
	DeleteClaim Action = "DeleteClaim"
	OrphanSet   Action = "OrphanSet"
	DeleteSet   Action = "DeleteSet"
	DeleteShard Action = "DeleteShard" // its other objects

	Init             Action = "Init"
	AddMember        Action = "AddMember"
	PromoteMember    Action = "PromoteMember"
	RemoveMember     Action = "RemoveMember"
	AddShard         Action = "AddShard"
	DrainShard       Action = "DrainShard"
	StopMoves        Action = "StopMoves"
	Rebalance        Action = "Rebalance"
	RaiseLevel       Action = "RaiseLevel"
	CreateUser       Action = "CreateUser"
	CreateBackupUser Action = "CreateBackupUser"
	AddPassword      Action = "AddPassword"
	DropPasswords    Action = "DropPasswords"
	LoadCertificates Action = "LoadCertificates"
	SetOptions       Action = "SetOptions"
	SetProtection    Action = "SetProtection"
)

// Step is an action with the operands that it needs.
type Step struct {
	Action  Action
	Message string
	Shard   *state.Shard
	Pod     *state.Pod
	Member  uint64
	Claim   *corev1.PersistentVolumeClaim
	Option  string
	Value   string
	Then    func(*state.Record) // is applied and stored when the action has succeeded
}

type rule func(*state.World) *Step

// The first rule that returns a step wins, so each may rely on the waits above it.
var rules = []rule{
	// These need no quorum, because they may be what restores it.
	recordOptions, renewCertificate, eachShard(growVolumes), eachShard(replaceStoppedPod), restore,
	eachShard(beginRecovery), eachShard(cancelRecovery), eachShard(recoverShard), eachShard(awaitRecovery),
	eachShard(checkIdentity), foundCluster,

	awaitLeaders,
	createUser, changePassword, eachActive(removeVoter), eachActive(restartFaultyPod), eachActive(admitVoter),
	eachActive(remountVolume), setProtection, createBackupUser, removeShard, eachShard(joinShard),

	awaitHealth,
	eachActive(restartPod), raiseLevel, setOptions, changeCA, eachActive(addPod), addShard, rebalance,

	// These come last, so that they delay nothing.
	eachShard(lowerRequest), eachShard(awaitVolumes), awaitOverlap, noteRecoveryRequest, eachShard(noteLargerVolume),
}

// Next returns nil if the cluster matches its spec.
func Next(w *state.World) *Step {
	for _, rule := range rules {
		if step := rule(w); step != nil {
			return step
		}
	}
	return nil
}

// Retreat replaces Next while Kubernetes refuses an object, for example by a quota. The objects follow the record,
// so an edit that was taken back must still reach it. It returns nil or a step that changes only the record.
func Retreat(w *state.World) *Step {
	if s := w.Shards[len(w.Shards)-1]; s.Number >= w.Spec.Shards && s.Stage == state.Founding && w.IsOutside(s) {
		return enter(s, state.Retired)
	}
	return recordOptions(w)
}

type shardRule func(*state.World, *state.Shard) *Step

func eachShard(r shardRule) rule { return func(w *state.World) *Step { return r.first(w, w.Shards) } }
func eachActive(r shardRule) rule {
	return func(w *state.World) *Step { return r.first(w, w.Active()) }
}

func (r shardRule) first(w *state.World, shards []*state.Shard) *Step {
	for _, s := range shards {
		if step := r(w, s); step != nil {
			return step
		}
	}
	return nil
}

func wait(format string, args ...any) *Step {
	return &Step{Action: Wait, Message: "waiting: " + fmt.Sprintf(format, args...)}
}

func note(format string, args ...any) *Step {
	return &Step{Action: Note, Message: "note: " + fmt.Sprintf(format, args...)}
}

func record(message string, then func(*state.Record)) *Step {
	return &Step{Action: Record, Message: message, Then: then}
}

func enter(s *state.Shard, stage state.Stage) *Step {
	return record(fmt.Sprintf("shard %s enters the stage %s", s.Name(), stage), func(r *state.Record) {
		r.Shards[s.Number].Stage = stage
		if stage == state.Serving && s.Number > 0 {
			r.Rebalance = state.RebalanceDue
		}
	})
}

func awaitLeaders(w *state.World) *Step {
	if outage := w.Outage(); outage != "" {
		return wait("%s", offerRecovery(w, outage))
	}
	return nil
}

func awaitHealth(w *state.World) *Step {
	if fault := w.Fault(); fault != "" {
		return wait("%s", fault)
	}
	return nil
}
