package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

type topology struct {
	regions string
	shards  int
	nodes   int // 0: the default
}

var (
	oneGroup      = topology{}
	threeNodes    = topology{nodes: 3}
	inRegions     = topology{regions: "eu:3,us:2,asia:2"}
	twoShards     = topology{shards: 2}
	inShards      = topology{shards: 3}
	shardsRegions = topology{shards: 3, regions: "eu:2,us:1"}
	merging       = topology{regions: mergeRegions}
)

const (
	cellRate    = 300
	lateReplies = 10 * time.Second // a node takes seconds to give up a forwarded write, and its reply is to be judged
)

// cells are the published matrix: every workload, fault and topology at least once, and tiering. They name no groups of faults,
// since a run demands an effect only of one fault of a group.
var cells = []struct {
	topology
	workload string
	faultSet
}{
	{oneGroup, "register", faultSet{nemesis: "partition-halves,kill-leader"}},
	{oneGroup, "register", faultSet{nemesis: "clock-rate-wild,partition-leader", flags: []string{"--leases", "no"}}},
	{oneGroup, "append", faultSet{nemesis: "partition-ring,bitflip,clock-strobe"}},
	{oneGroup, "set", faultSet{nemesis: "power-volatile,link-delay"}},
	{oneGroup, "counter", faultSet{nemesis: "power,link-bandwidth"}},
	{oneGroup, "stream", faultSet{nemesis: "kill-all"}},
	{oneGroup, "bank", faultSet{nemesis: "disk-fail,partition-bridge"}},
	{oneGroup, "watch", faultSet{nemesis: "membership,disk-slow"}},
	{oneGroup, "lock", faultSet{nemesis: "reconfigure"}},
	{oneGroup, "ttl", faultSet{nemesis: "clock-bump,partition-oneway,disk-stall"}},
	{oneGroup, "duration", faultSet{nemesis: "outage-stall"}},
	{oneGroup, "ledger", faultSet{nemesis: "disk-loss"}},
	{oneGroup, "queue", faultSet{nemesis: "rolling,transfer,clock-rate"}},
	{oneGroup, "idempotent", faultSet{nemesis: "disk-full,pause-leader,link-loss"}},
	{oneGroup, "channel", faultSet{nemesis: "snapshot"}},
	{inRegions, "modes", faultSet{nemesis: "region-move,island-pause"}},
	{inRegions, "relay", faultSet{nemesis: "region-oneway"}},
	{inRegions, "fencing", faultSet{nemesis: "region-kill"}},
	{inShards, "stream", faultSet{nemesis: "move-leaders"}},
	{inShards, "channel", faultSet{nemesis: "shard-remove"}},
	{inShards, "set", faultSet{nemesis: "shard-remove,outage-kill", opTimeout: lateReplies}},
	{inShards, "feed", faultSet{nemesis: "outage-cut,partition-one"}},
	{shardsRegions, "append", faultSet{nemesis: "shard-remove", opTimeout: lateReplies}},
	{shardsRegions, "duration", faultSet{nemesis: "outage-stall"}},
	{merging, "stock", faultSet{nemesis: "region-cut,pause", rate: 500}},
	{merging, "merge", faultSet{nemesis: "region-cut,kill"}},
	{inShards, "append", faultSet{nemesis: "move-leaders"}},
	{inShards, "bank", faultSet{nemesis: "move-leaders"}},
	{threeNodes, "ledger", faultSet{nemesis: "damage"}},
	{oneGroup, "memcached", faultSet{nemesis: "partition-halves,kill-leader,pause"}},
	{twoShards, "memcached", faultSet{nemesis: "move-leaders"}},
	{oneGroup, "register", faultSet{nemesis: "snapshot,kill", flags: spillAll}},
	{twoShards, "append", faultSet{nemesis: "move-leaders", flags: spillAll}},
	{twoShards, "memcached", faultSet{nemesis: "partition-one,kill", flags: spillAll}},
	{threeNodes, "set", faultSet{nemesis: "slow-election"}},
	{threeNodes, "ledger", faultSet{nemesis: "hung-leader"}},
	{inShards, "append", faultSet{nemesis: "outage-kill", opTimeout: lateReplies}},
}

func cellRuns(base runConfig) []*runConfig {
	var runs []*runConfig
	for i, cell := range cells {
		c := base
		c.regions, c.shards, c.workload, c.nemesis = cell.regions, cell.shards, cell.workload, cell.nemesis
		c.seed, c.flags = base.seed+int64(i), append(append([]string(nil), base.flags...), cell.flags...)
		if cell.nodes > 0 {
			c.nodes = cell.nodes
		}
		if cell.rate > c.rate {
			c.rate = cell.rate
		}
		if cell.opTimeout > c.opTimeout {
			c.opTimeout = cell.opTimeout
		}
		runs = append(runs, &c)
	}
	return runs
}

// ofCells are the runs that a list such as "3,7-9" names, from 1; all if it is empty.
func ofCells(runs []*runConfig, list string) ([]*runConfig, error) {
	if list == "" {
		return runs, nil
	}
	var some []*runConfig
	for _, part := range strings.Split(list, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, _ := strconv.Atoi(from)
		last, _ := strconv.Atoi(to)
		if first < 1 || last < first || last > len(runs) {
			return nil, fmt.Errorf("--cells takes numbers from 1 to %d, such as 3,7-9; not '%s'", len(runs), part)
		}
		some = append(some, runs[first-1:last]...)
	}
	return some, nil
}
