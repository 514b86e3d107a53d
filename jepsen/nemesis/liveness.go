package nemesis

import (
	"context"
	"fmt"
	"time"

	"lockstep/jepsen/control"
)

// The faults of this file leave a majority that can write, however slowly. It is a violation if that majority commits
// nothing, so they must not be combined with faults that take it away.

const (
	commitLimit    = 30 * time.Second
	crawlMicrosMin = 250000
)

// expectCommit waits, while the fault still lasts, until `node` acknowledges a write.
func expectCommit(env *Env, node *control.Node) {
	client := node.Client(commitLimit / 6)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), commitLimit)
	defer cancel()
	for {
		err := client.Set(ctx, "liveness:barrier", 1, 0).Err()
		if err == nil {
			return
		}
		if !sleep(ctx, 50*time.Millisecond) {
			env.Violate(fmt.Sprintf("n%d has acknowledged no write for %v: %v", node.Index+1, commitLimit, err))
			return
		}
	}
}

// withCommit joins two faults. They end after a write through `node`, and count only if both had an effect.
func withCommit(env *Env, node *control.Node, first, second Running) Running {
	return Running{Detail: first.Detail + "; " + second.Detail, Stop: func(ctx context.Context) (string, bool) {
		expectCommit(env, node)
		said, ok := first.Stop(ctx)
		saidToo, okToo := second.Stop(ctx)
		return said + "; " + saidToo, ok && okToo
	}}
}

// leaderAndFollower returns the leader and a random other node, or nil if no node leads.
func leaderAndFollower(ctx context.Context, env *Env) (leader, follower *control.Node) {
	leader, known := env.leader(ctx)
	if !known {
		return nil, nil
	}
	rest := others(len(env.Cluster.Nodes), leader.Index)
	return leader, env.Cluster.Nodes[rest[env.Rand.Intn(len(rest))]]
}

func slowElection(ctx context.Context, env *Env) (Running, error) {
	leader, follower := leaderAndFollower(ctx, env)
	if leader == nil {
		return nothing("no node leads"), nil
	}
	slowed := delayWrites(env.Cluster.Nodes, crawlMicrosMin+env.Rand.Int63n(crawlMicrosMin))
	killed, err := kill(env, []*control.Node{leader})
	return withCommit(env, follower, slowed, killed), err
}

func hungLeader(ctx context.Context, env *Env) (Running, error) {
	leader, follower := leaderAndFollower(ctx, env)
	if leader == nil {
		return nothing("no node leads"), nil
	}
	stalled := stallWrites([]*control.Node{leader})
	broken, err := cut(env, fmt.Sprintf("it has no link to n%d", follower.Index+1), between([]int{leader.Index}, []int{follower.Index}))
	return withCommit(env, follower, stalled, broken), err
}

var liveness = []*Fault{
	{Name: "slow-election", About: "each write takes 250 to 500 ms more on all nodes, and the leader is killed; the others must commit",
		OneGroup: true, Lasting: 3 * time.Second, Aftermath: 3 * time.Second, Start: slowElection},
	{Name: "hung-leader", About: "no write ends on the leader, and one of its links is cut; the others must commit",
		OneGroup: true, Lasting: 3 * time.Second, Aftermath: time.Second, Start: hungLeader},
}
