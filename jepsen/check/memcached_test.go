package check

import (
	"testing"

	"lockstep/jepsen/history"
)

func answered(f string, first, second, reply int64) history.Op {
	return history.Op{F: f, Arg: first, Arg2: second, Result: reply, Outcome: history.OK}
}

func ended(outcome history.Outcome, f string, first, second int64) history.Op {
	return history.Op{F: f, Arg: first, Arg2: second, Outcome: outcome}
}

func TestMemcachedJudgesHistories(t *testing.T) {
	type ops = []history.Op
	one, two, oneOtherFlags := Item(1, 0xffffffff), Item(2, 0xffffffff), Item(1, 7)
	set := func(item int64) history.Op { return answered("set", item, 0, Done) }
	get := func(item int64) history.Op { return answered("read", 0, 0, item) }
	gets := func(id, item int64) history.Op { return answered("read", id, 0, item) }
	cas := func(id, reply int64) history.Op { return answered("cas", id, two, reply) }
	remove := func(reply int64) history.Op { return answered("delete", 0, 0, reply) }
	incr := func(amount, reply int64) history.Op { return answered("incr", amount, 0, reply) }
	decr := func(amount, reply int64) history.Op { return answered("decr", amount, 0, reply) }
	for _, c := range []struct {
		name               string
		inGroup, withMoves bool // is the history correct?
		afterSetOfOne      ops
	}{
		{"cas without a write between", true, true, ops{gets(1, one), gets(11, one), cas(1, Done), cas(11, Exists), get(two)}},
		{"cas after a delete", true, true, ops{gets(1, one), remove(Done), cas(1, NotFound), remove(NotFound)}},
		{"a refused add is no write", true, true, ops{gets(1, one), answered("add", two, 0, Exists), cas(1, Done)}},
		{"counters keep flags and stop at 0", true, true, ops{incr(1, 2), get(two), decr(5, 0), remove(Done), incr(1, history.Nil)}},
		{"an unknown write happens late", true, true, ops{ended(history.Info, "incr", 1, 0), get(one), get(two)}},
		{"an unknown cas never happens", true, true, ops{gets(1, one), ended(history.Info, "cas", 1, two), get(one)}},
		{"an unknown write explains EXISTS", true, true, ops{gets(1, one), ended(history.Info, "set", one, 0), cas(1, Exists)}},
		{"EXISTS without a write", false, true, ops{gets(1, one), cas(1, Exists), get(one)}},

		{"cas after a write", false, false, ops{gets(1, one), set(oneOtherFlags), cas(1, Done)}},
		{"cas after a write of the same item", false, false, ops{gets(1, one), set(one), gets(11, one), cas(1, Done)}},
		{"cas after incr and decr", false, false, ops{gets(1, one), incr(1, 2), decr(1, 1), cas(1, Done)}},
		{"cas after delete and add", false, false, ops{gets(1, one), remove(Done), answered("add", one, 0, Done), cas(1, Done)}},
		{"two cas of one version", false, false, ops{gets(1, one), gets(2, one), cas(1, Done), cas(2, Done)}},
		{"an unknown cas after a write", false, false, ops{gets(1, one), set(one), ended(history.Info, "cas", 1, two), get(two)}},
		{"EXISTS, but stored", false, false, ops{gets(1, one), cas(1, Exists), get(two)}},
		{"EXISTS for an absent item", false, false, ops{gets(1, one), remove(Done), cas(1, Exists)}},
		{"NOT_FOUND for a cas of an item", false, false, ops{gets(1, one), cas(1, NotFound)}},
		{"NOT_FOUND for a delete of an item", false, false, ops{remove(NotFound)}},
		{"NOT_FOUND for an incr of an item", false, false, ops{incr(1, history.Nil)}},
		{"NOT_STORED for an absent item", false, false, ops{remove(Done), answered("add", two, 0, Exists)}},
		{"add replaces an item", false, false, ops{answered("add", two, 0, Done)}},
		{"lost flags", false, false, ops{get(Item(1, 0))}},
		{"incr loses flags", false, false, ops{incr(1, 2), get(Item(2, 0))}},
		{"a stale read", false, false, ops{set(two), get(one)}},
		{"a lost incr", false, false, ops{incr(1, 2), incr(1, 2)}},
		{"an unknown incr happens twice", false, false, ops{ended(history.Info, "incr", 1, 0), incr(1, 4)}},
		{"a write that was not sent", false, false, ops{ended(history.Fail, "set", two, 0), get(two)}},
	} {
		all := append(ops{set(one)}, c.afterSetOfOne...)
		for i := range all {
			all[i].Process, all[i].Invoke, all[i].Return = i, int64(2*i), int64(2*i+1)
			if all[i].F == "read" {
				all[i].Arg2 = int64(i) // the CAS value
			}
		}
		for slotsMove, isCorrect := range map[bool]bool{false: c.inGroup, true: c.withMoves} {
			if r := Memcached(all, slotsMove, limit); r.Good() != isCorrect || len(r.Undecided) > 0 {
				t.Errorf("%s, moves %v: violations %v, undecided %v", c.name, slotsMove, r.Violations, r.Undecided)
			}
		}
	}
}

func TestMemcachedJudgesACasBesideAWrite(t *testing.T) {
	ops := []history.Op{
		op("set", 1, 2, history.OK, arg(10), result(Done)),
		op("read", 3, 4, history.OK, arg(1), arg2(77), result(10)),
		op("set", 5, 9, history.OK, arg(20), result(Done)),
		op("cas", 6, 8, history.OK, arg(1), arg2(30), result(Done)),
	}
	good(t, Memcached(append(ops, op("read", 10, 11, history.OK, result(20))), false, limit))
	bad(t, Memcached(append(ops, op("read", 10, 11, history.OK, result(30))), false, limit), "not linearizable")
	bad(t, Memcached(append(ops, op("read", 10, 11, history.OK, arg2(77), result(20))), true, limit), "same CAS value")
}
