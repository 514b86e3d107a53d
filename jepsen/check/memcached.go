package check

import (
	"fmt"
	"sort"
	"strings"
	"time"

	"lockstep/jepsen/history"
)

// Results of Memcached's set, add, cas and delete. A read, incr or decr gives its item or number, or history.Nil for a miss.
const (
	Done     int64 = iota + 1 // STORED or DELETED
	Exists                    // EXISTS, or NOT_STORED for an add
	NotFound                  // NOT_FOUND
)

// Item packs the data of an item, a number below 2^31, and its flags into one value of a history.
func Item(number int64, flags uint32) int64 { return number<<32 | int64(flags) }

// Unpack is the reverse of Item.
func Unpack(item int64) (number int64, flags uint32) { return item >> 32, uint32(item) }

// itemState is the state of one key. CAS values are opaque, so the model treats gets and cas as load-link and
// store-conditional: it remembers the reads since the last write, and only their cas may succeed. So a write invalidates a
// CAS value even if it stores the same item again.
type itemState struct {
	item  int64  // history.Nil: absent
	links string // the ids of those reads, sorted, as a string so that states compare with ==
}

func (s itemState) linked(id int64) itemState {
	ids := append(strings.Fields(s.links), fmt.Sprint(id))
	sort.Strings(ids)
	return itemState{s.item, strings.Join(ids, " ")}
}

func (s itemState) hasLink(id int64) bool {
	return strings.Contains(" "+s.links+" ", fmt.Sprintf(" %d ", id))
}

func (s itemState) String() string {
	if s.item == history.Nil {
		return "nil"
	}
	number, flags := Unpack(s.item)
	return fmt.Sprintf("%d, flags %d, read by [%s]", number, flags, s.links)
}

// Memcached checks that the items of each key are linearizable. The operations are:
//
//	read        Arg: an id if a cas will use its CAS value, else 0; Arg2: the CAS value
//	set, add    Arg: the item
//	cas         Arg: the id of its read; Arg2: the item
//	incr, decr  Arg: the amount
//	delete
//
// A move of a slot may give an item a new CAS value. So if `slotsMove`, a cas may get EXISTS without a write.
func Memcached(ops []history.Op, slotsMove bool, limit time.Duration) *Result {
	isRead := func(op *history.Op) bool { return op.F == "read" }
	step := func(state itemState, op *history.Op) (bool, itemState) {
		if slotsMove && op.F == "cas" && op.Result == Exists && op.Outcome == history.OK {
			return state.item != history.Nil, state
		}
		reply, next := memcachedStep(state, op)
		return op.Outcome != history.OK || op.Result == reply, next
	}
	result := linearizableFrom("memcached", ops, isRead, limit, sequential[itemState]{itemState{item: history.Nil}, step, itemState.String})
	checkCASValuesDiffer(result, ops)
	return result
}

// checkCASValuesDiffer finds a key that has had the same CAS value for two items, as it might in two shards, also if no cas
// came at the moment to show it.
func checkCASValuesDiffer(result *Result, ops []history.Op) {
	type version struct {
		key int
		cas int64
	}
	first := map[version]*history.Op{}
	for i := range ops {
		op := &ops[i]
		if op.F != "read" || op.Outcome != history.OK || op.Result == history.Nil {
			continue
		}
		if earlier := first[version{op.Key, op.Arg2}]; earlier == nil {
			first[version{op.Key, op.Arg2}] = op
		} else if earlier.Result != op.Result {
			result.violate("two items have the same CAS value: %s, and %s", describe(earlier), describe(op))
		}
	}
}

// memcachedStep gives the reply of a single Memcached in this state, and its next state.
func memcachedStep(state itemState, op *history.Op) (int64, itemState) {
	isAbsent := state.item == history.Nil
	switch op.F {
	case "read":
		if op.Arg != 0 && !isAbsent {
			return state.item, state.linked(op.Arg)
		}
		return state.item, state
	case "set":
		return Done, itemState{item: op.Arg}
	case "add":
		if isAbsent {
			return Done, itemState{item: op.Arg}
		}
		return Exists, state
	case "cas":
		if isAbsent {
			return NotFound, state
		}
		if state.hasLink(op.Arg) {
			return Done, itemState{item: op.Arg2}
		}
		return Exists, state
	case "delete":
		if isAbsent {
			return NotFound, state
		}
		return Done, itemState{item: history.Nil}
	case "incr", "decr":
		if isAbsent {
			return history.Nil, state
		}
		number, flags := Unpack(state.item)
		if op.F == "incr" {
			number += op.Arg
		} else if number -= op.Arg; number < 0 {
			number = 0
		}
		return number, itemState{item: Item(number, flags)}
	}
	panic("memcached: unknown operation " + op.F)
}
