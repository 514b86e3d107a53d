package control

import (
	"context"
	"fmt"
	"time"
)

const shardWait = 20 * time.Second // --wait of `lockstep shard`

// HasRetiredShard tells if the last shard is removed. Its nodes may still run.
func (c *Cluster) HasRetiredShard() bool { return c.retired.Load() }

// IsLeaving tells if the removal of the node's shard has begun.
func (n *Node) IsLeaving() bool {
	return n.cluster.leaving.Load() && n.Shard() == n.cluster.config.Shards-1
}

// ServingShards counts the shards that are not retired.
func (c *Cluster) ServingShards() int { return len(c.Serving()) / c.config.shardSize() }

// Serving are all nodes but those of a retired shard.
func (c *Cluster) Serving() []*Node {
	if c.HasRetiredShard() {
		return c.Nodes[:len(c.Nodes)-c.config.shardSize()]
	}
	return c.Nodes
}

// changeShards repeats `lockstep shard WORDS` until it succeeds. A try that a fault has interrupted may take effect
// all the same, so it also ends when the cluster lists `shards` shards, unless that is 0.
func (c *Cluster) changeShards(ctx context.Context, shards int, words ...string) error {
	var last error
	for ctx.Err() == nil {
		err := c.Nodes[0].operate(ctx, c.config.CLI, shardWait, append([]string{"shard"}, words...))
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		status, err := c.Nodes[0].ShardStatus(ctx)
		if err == nil && shards > 0 && status.State == "idle" && len(status.Shards) == shards {
			return nil
		}
		time.Sleep(200 * time.Millisecond)
	}
	return fmt.Errorf("`lockstep shard %s` did not succeed in time: %v", words[0], last)
}

// emptyShard gives all slots of a shard to the first one.
func (c *Cluster) emptyShard(ctx context.Context, number int) error {
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		status, err := c.Nodes[0].ShardStatus(ctx)
		if err != nil || status.unsettled() != nil {
			continue
		}
		for _, shard := range status.Shards {
			if shard.Number == number && shard.Ranges != "" {
				return c.changeShards(ctx, 0, "move", shard.Ranges, ShardName(0))
			}
		}
		return nil
	}
	return fmt.Errorf("the moves before the removal of shard %s did not end in time", ShardName(number))
}

// RemoveLastShard runs `lockstep shard remove`, and asks the shard's nodes whether its data may really be deleted.
func (c *Cluster) RemoveLastShard(ctx context.Context) error {
	last := c.config.Shards - 1
	c.leaving.Store(true)
	if c.AwaitConsumers != nil { // the feed of a retired shard can't be read
		if err := c.emptyShard(ctx, last); err != nil {
			return err
		}
		c.AwaitConsumers(ctx)
	}
	if err := c.changeShards(ctx, last, "remove", ShardName(last)); err != nil {
		return err
	}
	for _, node := range c.Shard(last) {
		client := node.RedirectClient(time.Second, func(*Node) {})
		keys, err := client.DBSize(ctx).Result() // after a linearizable read, INFO is current
		client.Close()
		if owned := node.InfoOf(ctx, "cluster")["shard_slots"]; err == nil && owned > 0 {
			return fmt.Errorf("shard %s was reported as retired, but n%d owns %d slots with %d keys", ShardName(last),
				node.Index+1, owned, keys)
		}
	}
	c.retired.Store(true)
	return nil
}

// ReplaceLastShard deletes the data of the retired shard, adds its nodes as a new shard, and gives that slots.
func (c *Cluster) ReplaceLastShard(ctx context.Context) error {
	last := c.config.Shards - 1
	nodes := c.Shard(last)
	for _, node := range nodes {
		if err := node.Lose(); err != nil {
			return err
		}
	}
	for _, node := range nodes {
		node.mu.Lock()
		node.lost = false
		err := node.launch("")
		node.mu.Unlock()
		if err != nil {
			return err
		}
	}
	if err := c.changeShards(ctx, last+1, "add", "--yes", ShardName(last), nodes[0].Address()); err != nil {
		return err
	}
	c.retired.Store(false)
	c.leaving.Store(false)
	return c.changeShards(ctx, 0, "rebalance")
}
