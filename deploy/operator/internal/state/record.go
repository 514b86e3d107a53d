// Package state holds what the operator knows of a cluster: its durable record, and what one pass has observed.
// It does no I/O.
package state

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"

	"lockstep/operator/api"
)

// Stage is where a shard is in its life.
//
//	Restoring ------------.
//	Founding -> Joining -> Serving <-> Draining -> Retired
//
// The first shard skips Joining. A shard that is no longer wanted before it has joined becomes Retired.
type Stage string

const (
	Restoring Stage = "Restoring" // its pods fill their volumes, and run no nodes
	Founding  Stage = "Founding"  // the only stage in which `lockstep init` may run
	Joining   Stage = "Joining"
	Serving   Stage = "Serving"
	Draining  Stage = "Draining"
	Retired   Stage = "Retired" // it is confirmed to own no keys
)

// Rebalance is the progress of the rebalance that follows new shards. It is empty if none is needed.
type Rebalance string

const (
	RebalanceDue     Rebalance = "Due"
	RebalanceStarted Rebalance = "Started"
)

// User is the operator's ACL user, which a change of the clients' password can't lock out.
const User = "lockstep-operator"

// Record is all that the operator remembers. It is stored in a Secret that outlives the resource, as the volumes do.
// A change of several steps is recorded before its first step, so that it survives a crash and an edit of the spec.
type Record struct {
	Serial    int    // counts how often it was stored
	Instance  string // the label app.kubernetes.io/instance
	ClassName string
	Shards    []ShardRecord
	Rebalance Rebalance

	Rehearses bool // the backup service rehearses restores by default; older and adopted clusters keep their need of memory

	Restore  *api.Restore
	Restored RestoreResult // of the first pod; all others must have the same

	BaseOptions    map[string]string // the defaults for clients, or the options of the adopted release
	Options        map[string]string // with which a node starts
	PendingOptions []string          // which running nodes may lack
	OptionRestarts int               // how often options have needed a restart

	UserPassword      string // of User
	HasUser           bool
	HasBackupUser     bool
	Password          string    // of the user default
	PasswordChangedAt time.Time // zero if no older password is valid

	TLS                  Certificates // what the pods mount
	LoadedTLS            string       // the hash of what all nodes have confirmed to use
	TrustedCA            string       // the CAs that all nodes have confirmed to trust
	CertificateChangedAt time.Time
}

// ShardRecord is the part of the record for one shard.
type ShardRecord struct {
	Stage   Stage
	UUID    string
	Pods    int // the replicas of its StatefulSet
	Leaving int // the ordinal of the pod that is being removed, or 0

	// A recovery is identified by the Unix time at which it has begun.
	RecoverFrom string `json:",omitempty"` // the survivor, while a recovery runs
	Recovering  int64  `json:",omitempty"` // the recovery that runs, or 0
	IsFinal     bool   `json:",omitempty"` // it can't be cancelled, even if it begins again with another survivor
	Recovery    int64  `json:",omitempty"` // the one that a volume must have gone through before its node starts, or 0
}

// MayOwnKeys is true from when the shard has joined until it is confirmed to be empty.
func (s ShardRecord) MayOwnKeys() bool { return s.Stage == Serving || s.Stage == Draining }

// SurvivorMayRun is true once the running recovery has stopped all nodes of the shard.
func (s ShardRecord) SurvivorMayRun() bool { return s.RecoverFrom != "" && s.Recovery == s.Recovering }

// RestoreResult identifies the data that `lockstep restore` has written.
type RestoreResult struct {
	UUID string `json:"uuid"`
	Data string `json:"data"`
}

// Hash returns a short fingerprint of plain data.
func Hash(values ...any) string {
	text, err := json.Marshal(values)
	if err != nil {
		panic(err)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}
