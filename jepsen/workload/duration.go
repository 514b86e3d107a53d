package workload

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"lockstep/jepsen/check"
	"lockstep/jepsen/history"
)

var duration = &Workload{Name: "duration", Shards: true, OKMin: 30,
	About:      "clients compete for locks of 1 to 10 s (LOCK, SET NX PX) that nobody releases: none ends early in real time",
	Needs:      []string{"lock", "set"},
	New:        func(int64) Instance { return durationRun{} },
	NewSharded: func(int64) Instance { return durationRun{skew: shardSkew} }}

const (
	durationLocks = 50
	shardSkew     = 100 * time.Millisecond // the most that a move may cost a lock (docs/reference/shards.md)
)

type durationRun struct{ skew time.Duration }

func (durationRun) Setup(context.Context, *Worker) error { return nil }

func (durationRun) Step(ctx context.Context, w *Worker) {
	op := history.Op{F: "acquire", Via: "lock", Key: w.Rand.Intn(durationLocks), Arg: 1000 + w.Rand.Int63n(9000)}
	name := w.Name(op.Key, fmt.Sprintf("held%d", op.Key))
	command := []interface{}{"LOCK", name, "PX", op.Arg}
	if w.Rand.Intn(2) == 0 {
		op.Via, command = "set", []interface{}{"SET", name, w.Index, "NX", "PX", op.Arg}
	}
	w.Do(ctx, op, func(ctx context.Context, op *history.Op) error {
		err := w.Client.Do(ctx, command...).Err()
		if err == redis.Nil {
			return nil
		}
		if err == nil {
			op.Result = 1
		}
		return err
	})
}

// Final tries once more: the last restart may have ended locks.
func (r durationRun) Final(ctx context.Context, w *Worker) { r.Step(ctx, w) }

func (r durationRun) Check(h *history.History) []*check.Result {
	return []*check.Result{check.Duration(h.Ops, ttlBounds.Fast, r.skew)}
}
