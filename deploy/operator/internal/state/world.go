package state

import (
	"cmp"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// World is what one pass has observed. What the nodes have not answered is nil or false, and permits nothing.
type World struct {
	Cluster
	Now      time.Time
	Password string       // in the user's Secret
	TLS      Certificates // in the user's Secret

	Shards        []*Shard                                // those of the record
	Claims        map[int][]*corev1.PersistentVolumeClaim // by shard, also beyond the record
	Sharding      *Sharding                               // as the first shard's leader has confirmed it
	Healthy       bool                                    // by `lockstep status`
	Problem       string                                  // otherwise
	BackupProblem string
}

// Shard is the observed state of a shard.
type Shard struct {
	ShardRecord
	Number    int
	Set       *appsv1.StatefulSet
	SetIsLive bool   // a deleted pod comes back with the current template
	Replicas  []*Pod // by ordinal, as many as the record has
	Surplus   int    // pods beyond these that still exist
	Emptied   bool   // its nodes say that it was removed, and has no slots
}

// Pod is the observed state of a replica.
type Pod struct {
	Name, Address string
	Object        *corev1.Pod // nil if it is missing or terminating
	Revision      string      // empty if the chart has made it
	Held          bool        // it was made during a recovery, and never runs a node
	Recovers      bool        // it was made as the survivor of a recovery, and would recover old data again
	Ready         bool
	ReadyChanged  int64 // as Unix time
	HasAddress    bool  // also while it terminates
	Stopped       bool  // Kubernetes reports that the node's container does not run
	Restores      bool  // it was made in the stage Restoring
	Restored      RestoreResult
	Node          *Node
	Problem       string // why Node is nil
}

// Name is the shard's name in Lockstep.
func (s *Shard) Name() string { return ShardName(s.Number) }

// Leader returns the pod whose leadership a quorum has confirmed, or nil.
func (s *Shard) Leader() (leader *Pod) {
	for _, p := range s.Replicas {
		if n := p.Node; n != nil && n.Confirmed && n.Role == "leader" && (leader == nil || n.Term > leader.Node.Term) {
			leader = p
		}
	}
	return leader
}

// Fault says why the pod is not a voter that has caught up. It is empty if the pod is one.
func (s *Shard) Fault(p *Pod) string {
	leader := s.Leader()
	if p.Node == nil || p.Object == nil {
		return p.Name + ": " + cmp.Or(p.Problem, "no answer")
	}
	if leader == nil {
		return p.Name + " has the role " + p.Node.Role
	}
	switch member := leader.Node.MemberAt(p.Address); {
	case member == nil || member.ID != p.Node.ID || !member.Voter || p.Node.UUID != leader.Node.UUID:
		return p.Name + " is not a voter"
	case !p.Node.Confirmed:
		return p.Name + " has not caught up"
	case !p.Ready:
		return p.Name + " is not ready"
	}
	return ""
}

// FirstFault returns the fault of one of the pods, preferably of one that does not answer.
func (s *Shard) FirstFault(pods []*Pod) (fault string) {
	for _, p := range pods {
		if p.Node == nil {
			return s.Fault(p)
		}
		fault = cmp.Or(fault, s.Fault(p))
	}
	return fault
}

// Row returns nil if the cluster does not list the shard, and also if the list is unknown.
func (w *World) Row(s *Shard) *ShardRow {
	if w.Sharding != nil {
		if i := slices.IndexFunc(w.Sharding.Shards, func(r ShardRow) bool { return r.Name == s.Name() }); i >= 0 {
			return &w.Sharding.Shards[i]
		}
	}
	return nil
}

// IsOutside reports whether the first shard has confirmed that this one is no part of the cluster.
func (w *World) IsOutside(s *Shard) bool { return s.Number > 0 && w.Sharding != nil && w.Row(s) == nil }

// Active returns the shards that may own keys.
func (w *World) Active() (shards []*Shard) {
	for _, s := range w.Shards {
		if s.MayOwnKeys() && !w.IsOutside(s) {
			shards = append(shards, s)
		}
	}
	return shards
}

// Outage says why some keys may be unavailable. It is empty if all shards have a quorum.
func (w *World) Outage() string {
	if len(w.Active()) == 0 {
		return "the cluster is not founded or restored yet"
	}
	for _, s := range w.Active() {
		if s.Leader() == nil {
			return "no leader of shard " + s.Name() + " confirms a majority: " + s.FirstFault(s.Replicas)
		}
	}
	return ""
}

// Fault is empty if the voters are exactly the pods, all have caught up, and `lockstep status` finds no problem.
func (w *World) Fault() string {
	if outage := w.Outage(); outage != "" {
		return outage
	}
	for _, s := range w.Active() {
		switch leader, fault := s.Leader().Node, s.FirstFault(s.Replicas); {
		case len(leader.RefusedSpares) > 0 && fault != "":
			return leader.RefusedSpares[0].Address + " is not admitted: " + leader.RefusedSpares[0].Why
		case fault != "":
			return fault
		case leader.IsChanging():
			return "the members of shard " + s.Name() + " are changing"
		case len(leader.Members) != len(s.Replicas):
			return "shard " + s.Name() + " has members that are none of its pods: see `lockstep member list`"
		}
	}
	if !w.Healthy || w.Sharding == nil {
		return cmp.Or(w.Problem, "the state of the shards is unknown")
	}
	return ""
}
