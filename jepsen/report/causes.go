package report

import (
	"regexp"
	"sort"

	"lockstep/jepsen/history"
)

// Cause is one reason why operations did not succeed.
type Cause struct {
	Outcome, Meaning, Example string
	Count, InFaults           int
}

var outcomeNames = map[history.Outcome]string{history.OK: "ok", history.Fail: "refused", history.Info: "unknown"}

// meanings of errors; the first match counts.
var meanings = []struct {
	pattern *regexp.Regexp
	text    string
}{
	{regexp.MustCompile(`^UNEXPECTED`), "A reply that the workload does not allow. This is a violation."},
	{regexp.MustCompile(`^not sent`), "The client's node was down, so nothing was sent."},
	{regexp.MustCompile(`^CLUSTERDOWN.*not part of`), "The client stayed at a node of a removed shard."},
	{regexp.MustCompile(`^CLUSTERDOWN`), "The node reached no majority for the key, and refused rather than guess."},
	{regexp.MustCompile(`^LOADING`), "The node was loading its data."},
	{regexp.MustCompile(`^TRYAGAIN`), "The node could not serve the key at that moment, and asked for a retry."},
	{regexp.MustCompile(`^MOVED`), "The slot was moving, and the client gave up following redirects."},
	{regexp.MustCompile(`^SKIPPED`), "A node was lost in the middle of a pipeline."},
	{regexp.MustCompile(`^EXECABORT`), "A command of the transaction was refused."},
	{regexp.MustCompile(`^(OOM|NOSPACE)`), "The memory or the disk was full."},
	{regexp.MustCompile(`^NOFUNDS`), "The counter was sold out. This needs no fault."},
	{regexp.MustCompile(`^conflict`), "A compare-and-set met another client's write. This needs no fault."},
	{regexp.MustCompile(`^UNKNOWN`), "The node could not learn the outcome, and said so."},
	{regexp.MustCompile(`^SERVER_ERROR`), "The node could not serve a Memcached request, which leaves its outcome open."},
	{regexp.MustCompile(`timeout|deadline exceeded`), "No reply in time, as when a node is stopped or cut off."},
	{regexp.MustCompile(`EOF|reset by peer|broken pipe`), "The connection broke, as when a node is killed."},
}

func meaningOf(text string) string {
	for _, meaning := range meanings {
		if meaning.pattern.MatchString(text) {
			return meaning.text
		}
	}
	return "Another error; the history has each."
}

const aftermath = 2e9 // ns after a fault in which errors are attributed to it

func (r *Run) metFault(op *history.Op) bool {
	for _, effect := range r.Effects {
		if op.Return >= effect.Start && op.Invoke <= effect.End+aftermath {
			return true
		}
	}
	return false
}

// Causes of all operations that did not succeed, the most frequent one first.
func (r *Run) Causes() []*Cause {
	var causes []*Cause
	known := map[Cause]*Cause{}
	for i := range r.History.Ops {
		op := &r.History.Ops[i]
		if op.Outcome == history.OK {
			continue
		}
		kind := Cause{Outcome: outcomeNames[op.Outcome], Meaning: meaningOf(op.Error)}
		if known[kind] == nil {
			known[kind] = &Cause{Outcome: kind.Outcome, Meaning: kind.Meaning, Example: op.Error}
			causes = append(causes, known[kind])
		}
		known[kind].Count++
		if r.metFault(op) {
			known[kind].InFaults++
		}
	}
	sort.SliceStable(causes, func(i, j int) bool { return causes[i].Count > causes[j].Count })
	return causes
}
