package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"lockstep/jepsen/check"
	"lockstep/jepsen/control"
	"lockstep/jepsen/history"
)

// shardFeedRun is the workload feed with shards. Each shard has a feed of its own, and `lockstep feed` merges them. The first
// workers run it again and again, at changing machines, each with a file for its position. The others write.
type shardFeedRun struct {
	writer  feedRun
	gone    [shardFollowers]bool        // by worker: no node has the changes after its position
	awaited [shardFollowers]atomic.Bool // by worker: a removal waits until it has read up to the present
}

const (
	shardFollowers = 3
	feedExitGone   = 3
)

// Setup fixes the position of each follower before the first write.
func (r *shardFeedRun) Setup(ctx context.Context, w *Worker) error {
	w.Node.Cluster().AwaitConsumers = r.awaitFollowers
	for follower := 0; follower < shardFollowers; follower++ {
		if _, code, err := runFeed(ctx, w.Node, follower, feedFinish, "--once"); code != 0 {
			return err
		}
	}
	return nil
}

func (r *shardFeedRun) awaitFollowers(ctx context.Context) {
	for follower := range r.awaited {
		r.awaited[follower].Store(true)
	}
	for follower := range r.awaited {
		for r.awaited[follower].Load() && ctx.Err() == nil {
			pause(ctx, 10*time.Millisecond)
		}
	}
}

func (r *shardFeedRun) Step(ctx context.Context, w *Worker) {
	if w.Index < shardFollowers && r.awaited[w.Index].Load() {
		if r.gone[w.Index] || r.follow(ctx, w, feedFinish, "--once").Result == 0 {
			r.awaited[w.Index].Store(false)
		}
		return
	}
	if w.Index >= shardFollowers || r.gone[w.Index] {
		r.writer.write(ctx, w, w.Rand.Intn(feedKeys))
		return
	}
	r.follow(ctx, w, time.Duration(1000+w.Rand.Intn(6000))*time.Millisecond)
	if w.Rand.Intn(3) == 0 { // several moves behind
		pause(ctx, time.Duration(w.Rand.Intn(2000))*time.Millisecond)
	}
}

func runFeed(ctx context.Context, at *control.Node, follower int, length time.Duration, flags ...string) (string, int, error) {
	position := filepath.Join(filepath.Dir(at.Dir), fmt.Sprintf("position-%d", follower))
	return at.Feed(ctx, length, append(flags, "--json", "--timeout-ms", "1000", "--position", position)...)
}

// follow for a while. What was printed counts, however the command ends.
func (r *shardFeedRun) follow(ctx context.Context, w *Worker, length time.Duration, flags ...string) history.Op {
	w.Move()
	op := history.Op{F: "follow", Key: w.Index, Process: w.process, Node: w.Node.Index + 1, Invoke: w.Since(), Outcome: history.OK}
	output, code, err := runFeed(ctx, w.Node, w.Index, length, flags...)
	if err != nil {
		op.Error = err.Error()
	}
	if op.Changes, err = printedChanges(output); err != nil {
		op.Outcome, op.Error = w.unexpectedReply(err)
	}
	op.Result, op.Return = int64(code), w.Since()
	r.gone[w.Index] = code == feedExitGone
	w.History.Add(op)
	return op
}

// printedChanges are those of keys, in the output of `lockstep feed --json`.
func printedChanges(output string) ([]history.Change, error) {
	var changes []history.Change
	for decoder := json.NewDecoder(strings.NewReader(output)); ; {
		var line struct {
			Op, Key, Value string
			Left           int64
		}
		if err := decoder.Decode(&line); err == io.EOF {
			return changes, nil
		} else if err != nil {
			return changes, err
		}
		if line.Key == "" {
			continue
		}
		change := history.Change{Op: line.Op, Left: line.Left, Copy: strings.HasSuffix(line.Key, ":copy")}
		_, name, _ := strings.Cut(line.Key, "}")
		if _, err := fmt.Sscanf(line.Value+" "+name, "%d feed:%d", &change.Value, &change.Key); err != nil {
			return changes, fmt.Errorf("%+v is no write of the workload: %w", line, err)
		}
		changes = append(changes, change)
	}
}

// Final lets each follower write every key, and read until it has seen these writes.
func (r *shardFeedRun) Final(ctx context.Context, w *Worker) {
	if w.Index >= shardFollowers || r.gone[w.Index] {
		return
	}
	limited, cancel := context.WithTimeout(ctx, feedFinish)
	defer cancel()
	end := history.Op{F: "end", Key: w.Index}
	awaited := map[int64]bool{}
	for len(end.List) < feedKeys && limited.Err() == nil {
		if write := r.writer.write(ctx, w, len(end.List)); write.Outcome == history.OK {
			end.List, awaited[write.Arg] = append(end.List, write.Arg), true
		}
	}
	for len(awaited) > 0 && !r.gone[w.Index] && limited.Err() == nil {
		for _, change := range r.follow(ctx, w, feedFinish, "--once").Changes {
			delete(awaited, change.Value)
		}
	}
	if ctx.Err() == nil && !r.gone[w.Index] && len(end.List) == feedKeys {
		w.Do(ctx, end, func(context.Context, *history.Op) error { return nil })
	}
}

func (*shardFeedRun) Check(h *history.History) []*check.Result {
	return []*check.Result{check.MergedFeed(h.Ops)}
}
