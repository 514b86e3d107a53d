package controller

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"lockstep/operator/internal/cli"
	"lockstep/operator/internal/state"
)

// observeNodes asks all nodes for their status, then the leaders about the shards.
func (p *pass) observeNodes(ctx context.Context) {
	// New, adopted and restored nodes lack the operator's user.
	logins := slices.Compact([]state.Login{{User: state.User, Password: p.Record.UserPassword},
		{User: "default", Password: p.Record.Password}, {User: "default", Password: cmp.Or(p.Password, p.Record.Password)}})
	for _, s := range p.Shards {
		var asking sync.WaitGroup
		for _, pod := range s.Replicas {
			if !pod.HasAddress || pod.Restores {
				continue
			}
			asking.Go(func() {
				var err error
				if pod.Node, err = p.nodes.Node(ctx, pod.Address, logins); err != nil {
					pod.Problem = cmp.Or(pod.Problem, err.Error())
				}
			})
		}
		asking.Wait()
	}
	if leader := p.Shards[0].Leader(); leader != nil {
		p.observeSharding(ctx, leader)
	}
}

func (p *pass) observeSharding(ctx context.Context, leader *state.Pod) {
	var sharding state.Sharding
	err := p.at(leader).Query(ctx, leader.Address, &sharding, "LOCKSTEP", "SHARD", "STATUS")
	if err == nil && slices.Contains([]string{"idle", "working", "paused"}, sharding.State) {
		p.Sharding = &sharding
	}
	err = cmp.Or(err, p.at(leader).Health(ctx, leader.Address))
	if p.Healthy = err == nil; err != nil {
		p.Problem = err.Error()
	}
	last := p.Shards[len(p.Shards)-1]
	for _, pod := range last.Replicas {
		if last.Stage == state.Draining && p.IsOutside(last) && pod.Node != nil && pod.Node.UUID == last.UUID {
			_, err := p.at(pod).Send(ctx, pod.Address, "LOCKSTEP", "SHARD", "SELF") // linearizable
			last.Emptied = last.Emptied || cli.Says(err, "this shard was removed from its cluster")
		}
	}
}

// at returns a client with the login that the pod's node has accepted.
func (p *pass) at(pod *state.Pod) cli.Client { return p.nodes.As(pod.Node.Login) }
