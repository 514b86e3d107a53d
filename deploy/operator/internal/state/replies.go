package state

// Node is a reply to LOCKSTEP STATUS.
type Node struct {
	ID            uint64
	Role          string
	Term          uint64
	Last          uint64 // the index of its log's last entry
	Version       string
	UUID          string `json:"cluster"`
	Shard         string
	Keys          uint64
	FeatureLevel  int   `json:"feature_level"`
	ChangePending bool  `json:"change_pending"`
	RestorePoint  int64 `json:"restore_point_s"`
	Members       []Member
	Spares        []Spare
	RefusedSpares []Spare `json:"refused_spares"`
	Replacement   struct{ State, Waits string }

	// Confirmed is true if the reply was linearizable: the node had applied all that a quorum had committed.
	Confirmed bool  `json:"-"`
	Login     Login `json:"-"` // which the node has accepted
}

// Login has the credentials of an ACL user.
type Login struct{ User, Password string }

// Member is an entry of a shard's Raft configuration.
type Member struct {
	ID               uint64
	Address          string
	Voter, Connected bool
}

// Spare is a node without data that has offered itself to the shard.
type Spare struct{ Address, Why string }

// Sharding is a reply to LOCKSTEP SHARD STATUS. A cluster with one shard lists none.
type Sharding struct {
	State, Outcome, Message string
	SlotsLeft               int `json:"slots_left"`
	Shards                  []ShardRow
}

// ShardRow is an entry of the cluster's list of shards.
type ShardRow struct {
	Name     string
	Draining bool
}

// IsChanging reports whether the members may change without a further command.
func (n *Node) IsChanging() bool { return n.ChangePending || n.Replacement.State == "running" }

// MemberAt returns nil if no member has the address.
func (n *Node) MemberAt(address string) *Member {
	for i := range n.Members {
		if n.Members[i].Address == address {
			return &n.Members[i]
		}
	}
	return nil
}
