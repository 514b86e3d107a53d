package check

import (
	"fmt"

	"lockstep/jepsen/history"
)

const (
	// Tracking is the Via of listeners that get invalidations. These have no order, and may come without a change.
	Tracking = "tracking"
	// AnyShard is the Via of a message that a shard may have forwarded, because it is being removed. "Messages and
	// invalidations are ordered per shard that logs them" (docs/reference/shards.md), and the client can't tell which shard
	// logged this one. So subscribers need not agree on its order with concurrent messages, but on all else.
	AnyShard = "any-shard"
	// StillConnected is the Result of a listener that was never told that it may have missed something.
	StillConnected = 1
)

// Channel checks what subscribers and tracking clients received. Key is the topic. The operations are:
//
//	publish  sends the unique value Arg through the shard Arg2
//	listen   received List on one connection; it begins when the subscription is acknowledged
func Channel(ops []history.Op) *Result {
	result := &Result{Checker: "channel"}
	groups, received := byKey(ops), 0
	for _, key := range sortedKeys(groups) {
		c := channelCheck{result: result, sent: map[int64]*history.Op{}, next: map[int64]int64{}}
		for _, op := range groups[key] {
			if op.F == "publish" {
				c.sent[op.Arg] = op
			}
		}
		for _, op := range groups[key] {
			if op.F == "listen" {
				c.listener(op, groups[key])
				received += len(op.List)
			}
		}
		result.Checked += len(groups[key])
	}
	if received == 0 {
		result.Undecided = append(result.Undecided, "no listener received a message")
	}
	return result
}

// IsOwed tells if the operation is a message that the listener must get, unless it is disconnected first.
func IsOwed(op, listen *history.Op) bool {
	return op.F == "publish" && op.Key == listen.Key && op.Outcome == history.OK && op.Invoke > listen.Invoke
}

type channelCheck struct {
	result *Result
	sent   map[int64]*history.Op // by value, without the refused ones
	next   map[int64]int64       // the message of the same shard that subscribers got after each message
}

func (c *channelCheck) listener(listen *history.Op, ops []*history.Op) {
	who := fmt.Sprintf("a listener (%s) at n%d, connected from %.3f to %.3f s,", listen.Via, listen.Node,
		float64(listen.Invoke)/1e9, float64(listen.Return)/1e9)
	var latest map[int64]int64
	if listen.Via != Tracking {
		latest = c.order(who, listen)
	}
	got := map[int64]bool{}
	for _, value := range listen.List {
		got[value] = true
	}
	var missed []*history.Op
	for _, op := range ops {
		if IsOwed(op, listen) && !got[op.Arg] && (listen.Result == StillConnected || op.Return < latest[op.Arg2]) {
			missed = append(missed, op)
		}
	}
	if len(missed) > 0 {
		c.result.violate("%s missed %d messages, first %s", who, len(missed), describe(missed[0]))
	}
}

// order checks a subscriber's sequence of messages. It gives for each shard when the latest of them was sent.
func (c *channelCheck) order(who string, listen *history.Op) map[int64]int64 {
	latest, previous, seen := map[int64]int64{}, map[int64]*history.Op{}, map[int64]bool{}
	for _, value := range listen.List {
		op := c.sent[value]
		if op == nil {
			c.result.violate("%s got message %d, which was refused or never sent", who, value)
			continue
		}
		shard := op.Arg2
		switch before := previous[shard]; {
		case seen[value]:
			c.result.violate("%s got a message twice: %s", who, describe(op))
		case acknowledgedBefore(op, latest[shard]):
			c.result.violate("%s got a message after a later one: %s", who, describe(op))
		case op.Via != AnyShard && before != nil && before.Invoke > listen.Invoke:
			if other, known := c.next[before.Arg]; known && other != value {
				c.result.violate("%s got %d after %d, but another got %d", who, value, before.Arg, other)
			}
			c.next[before.Arg] = value
		}
		seen[value] = true
		if op.Via != AnyShard {
			previous[shard] = op
		}
		if op.Invoke > latest[shard] {
			latest[shard] = op.Invoke
		}
	}
	return latest
}
