package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"time"

	"lockstep/jepsen/control"
	"lockstep/jepsen/nemesis"
	"lockstep/jepsen/report"
	"lockstep/jepsen/workload"
)

// faultSet is what one run of the matrix is given.
type faultSet struct {
	nemesis   string
	flags     []string
	clients   int
	rate      int
	opTimeout time.Duration
	notFor    string // workload whose promises hold only on clocks within the bound
}

var faultSets = []faultSet{
	{nemesis: "partition,kill"},
	{nemesis: "power"},
	{nemesis: "island-pause", clients: 150, rate: 400},
	{nemesis: "clock,partition"},
	{nemesis: "pause-leader,link"},
	{nemesis: "kill-all,link-delay"},
	{nemesis: "bitflip,partition-one"},
	{nemesis: "disk,kill"},
	{nemesis: "partition-leader,kill-leader"},
	{nemesis: "power-volatile"},
	{nemesis: "rolling"},
	{nemesis: "disk-fail,pause"},
	{nemesis: "clock-rate-wild,partition-leader", flags: []string{"--leases", "no"}, notFor: "ttl,modes,fencing,duration"},
	{nemesis: "membership,kill"},
	{nemesis: "transfer,partition"},
	{nemesis: "membership,link"},
	{nemesis: "rolling,transfer,clock-rate"},
	{nemesis: "snapshot"},
	{nemesis: "snapshot,kill"},
	{nemesis: "snapshot,membership"},
	{nemesis: "disk-loss,kill"},
	{nemesis: "reconfigure"},
	{nemesis: "outage"},
}

// regionSets are for clusters with regions: each workload gets all of them.
var regionSets = []faultSet{
	{nemesis: "region-move,region-kill"},
	{nemesis: "region-move,region-cut"},
	{nemesis: "region-move,region-oneway"},
	{nemesis: "region-move,island-pause"},
}

// regionWorkloads spread their keys over the groups of all regions.
var regionWorkloads = []string{"register", "append", "modes", "bank", "relay", "ledger", "idempotent", "fencing"}

func regionRuns(base runConfig) []*runConfig {
	var runs []*runConfig
	for _, set := range regionSets {
		for number, name := range regionWorkloads {
			c := base
			c.workload, c.nemesis = name, set.nemesis
			c.seed = base.seed + int64(number*100)
			runs = append(runs, &c)
		}
	}
	return append(runs, mergeRuns(base)...)
}

// workloadsThatRun are those that are written, and need no merge prefixes; whether the server has their commands shows when they start.
func workloadsThatRun() []*workload.Workload {
	var list []*workload.Workload
	for _, w := range workload.All() {
		if len(w.Prefixes) == 0 {
			list = append(list, w)
		}
	}
	return list
}

// matrixRuns is every workload under `each` fault sets, rotating through all of them.
func matrixRuns(base runConfig, each int) []*runConfig {
	var runs []*runConfig
	next := 0
	for number, w := range workloadsThatRun() {
		for k := 0; k < each; k++ {
			set := faultSets[next%len(faultSets)]
			for strings.Contains(set.notFor, w.Name) {
				next++
				set = faultSets[next%len(faultSets)]
			}
			next++
			if selected, _ := nemesis.Select(set.nemesis); len(w.Regions) > 0 && changesMembers(selected) {
				set = faultSets[k] // the first sets change no members
			}
			c := base
			c.workload, c.nemesis, c.flags = w.Name, set.nemesis, append(append([]string(nil), base.flags...), set.flags...)
			c.seed = base.seed + int64(number*100+k)
			if set.clients > 0 {
				c.clients, c.rate = set.clients, set.rate
			}
			runs = append(runs, &c)
		}
	}
	return runs
}

// ofWorkloads are those runs that belong to one of the named workloads.
func ofWorkloads(runs []*runConfig, names string) []*runConfig {
	var some []*runConfig
	for _, c := range runs {
		if strings.Contains(","+names+",", ","+c.workload+",") {
			some = append(some, c)
		}
	}
	return some
}

// matrix carries out those of the runs that `earlier` does not hold with a clear verdict, `most` of them (0: all). True: the table is
// complete and green.
func matrix(ctx context.Context, runs []*runConfig, earlier []*report.Run, most int) bool {
	verdicts := map[string]*report.Run{}
	attempts := map[string]int{}
	for _, r := range earlier {
		attempts[r.Command]++
		verdicts[r.Command] = r
	}
	begin, carriedOut := time.Now(), 0
	for _, c := range runs {
		known := verdicts[c.command()]
		if ctx.Err() != nil || (most > 0 && carriedOut == most) || (known != nil && known.Verdict != report.Rejected) {
			continue
		}
		carriedOut++
		r, err := run(ctx, c)
		if err != nil {
			fmt.Printf("error     %s: %v\n", c.command(), err)
			continue
		}
		attempts[r.Command]++
		verdicts[r.Command] = r
		fmt.Println(r.Summary())
		if r.Verdict != report.Green {
			fmt.Println("          " + r.Command)
		}
	}
	fmt.Printf("\n%d runs in %.0f s\n", carriedOut, time.Since(begin).Seconds())
	return matrixTable(runs, verdicts, attempts)
}

// matrixTable shows the figures per workload. The last attempt at a run counts.
func matrixTable(runs []*runConfig, verdicts map[string]*report.Run, attempts map[string]int) bool {
	type total struct{ runs, repeated, ok, fail, unknown, faults int }
	totals := map[string]*total{}
	var names []string
	green, missing := 0, 0
	for _, c := range runs {
		if totals[c.workload] == nil {
			totals[c.workload] = &total{}
			names = append(names, c.workload)
		}
		r := verdicts[c.command()]
		if r == nil {
			missing++
			continue
		}
		if r.Verdict == report.Green {
			green++
		}
		t := totals[c.workload]
		t.runs++
		t.repeated += attempts[c.command()] - 1
		t.ok, t.fail, t.unknown = t.ok+r.Counts.OK, t.fail+r.Counts.Fail, t.unknown+r.Counts.Info
		t.faults += len(r.Effects)
	}
	sort.Strings(names)
	fmt.Printf("%-10s %5s %9s %7s %10s %10s %10s\n", "workload", "runs", "repeated", "faults", "ok", "failed", "unknown")
	for _, name := range names {
		t := totals[name]
		fmt.Printf("%-10s %5d %9d %7d %10d %10d %10d\n", name, t.runs, t.repeated, t.faults, t.ok, t.fail, t.unknown)
	}
	if missing > 0 {
		fmt.Printf("%d runs are still to do: --resume carries on\n", missing)
	}
	fmt.Printf("%d passed, %d failed\n", green, len(runs)-missing-green)
	return green == len(runs)
}

// plantedBugs and what catches them.
var plantedBugs = []struct{ plant, workload, nemesis, flags, about string }{
	{"stale-lease", "register", "island-pause", "", "a leader answers from memory after its lease has ended"},
	{"ack-before-sync", "set", "power", "", "a write is acknowledged before the disk has it"},
	{"apply-twice", "counter", "kill-leader", "", "an entry takes effect twice when it is applied without its proposer"},
	{"lost-expiry", "ttl", "kill-all", "", "keys stop dying once nodes were restarted"},
	{"stale-read", "register", "island-pause", "--leases no", "reads are not confirmed by a round of echoes"},
	{"expose-early", "register", "partition-one", "", "a write is shown before all grantees have received it"},
	{"lost-disk", "set", "disk-loss", "", "a node that comes back with an empty disk counts as the one it was"},
	{"learner-counts", "set", "reconfigure", "", "what learners have stored counts towards the majority of an entry"},
	{"cross-order", "relay", "link-delay", "", "a write takes effect before an earlier one of its connection in another region"},
	{"first-balance", "ledger", "kill", "", "each leg of a transfer is checked against the balance from before the transfer"},
	{"receipt-early", "idempotent", "pause", "", "what was executed behind IDMP is forgotten before its time"},
	{"feed-gap", "feed", "kill", "", "a node that was killed lacks changes in its feed, and does not notice"},
	{"apply-twice", "queue", "kill-leader", "", "an entry takes effect twice when it is applied without its proposer"},
	{"fence-of-anybody", "fencing", "kill", "", "a write with the fence of a former holder is accepted while another client has the lock"},
	{"open-aborted", "register", "move-leaders", "", "the source asks the target to open the slots of an aborted move"},
	{"read-given-slot", "register", "move-leaders", "", "a read is answered from a state in which its slot is not open"},
	{"receipts-left", "idempotent", "move-leaders", "", "idempotency records don't move with their slots"},
	{"give-unready", "ledger", "move-leaders", "", "slots are given before the target is ready"},
	{"horizon-shared", "append", "move-leaders", "", "one coordinator's horizon ends the batch of another"},
	{"spend-total", "stock", "region-cut", "", "a region sells from the whole known sum, not only from its share"},
	{"no-marker", "merge", "region-cut", "", "a deleted counter comes back whole if another region has incremented it"},
	{"vote-floor-ignored", "ledger", "damage", "", "a damaged node votes by what is left of its log"},
}

// planted demands that each planted bug (of those named, if any are) is called a violation.
func planted(ctx context.Context, base runConfig, only string) int {
	tried, missed := 0, 0
	base.binary = filepath.Join(filepath.Dir(base.binary), "lockstepd_planted")
	for _, bug := range plantedBugs {
		if only != "" && !strings.Contains(","+only+",", ","+bug.plant+",") {
			continue
		}
		tried++
		caught := false
		for attempt := int64(0); attempt < 3 && !caught && ctx.Err() == nil; attempt++ {
			c := base
			c.plant, c.workload, c.nemesis, c.seed = bug.plant, bug.workload, bug.nemesis, base.seed+attempt
			c.flags = strings.Fields(bug.flags)
			c.length = 20 * time.Second
			switch bug.nemesis {
			case "island-pause":
				c.clients, c.rate = 150, 400
			case "partition-one":
				// The isolated node's grant must outlast some commits, and not all of its clients may be stuck in writes by then.
				c.clients, c.rate, c.electionTimeout = 150, 400, 2*time.Second
			case "move-leaders":
				c.shards = 3
			case "damage":
				c.nodes, c.length = 3, 90*time.Second // few faults take away entries that the other victim lacks, too
			case "link-delay":
				c.clients, c.rate = 80, 1500 // the window is as long as one message takes
			}
			r, err := run(ctx, &c)
			if err != nil {
				fmt.Fprintln(os.Stderr, "error:", err)
				break
			}
			caught = r.Verdict == report.Violation && ctx.Err() == nil // an interrupted run lacks its final reads
			if caught {
				fmt.Printf("caught    %-16s %s by %s: %.160s\n", bug.plant, c.workload, c.nemesis, r.All()[0])
			}
		}
		if !caught {
			fmt.Printf("MISSED    %-16s %s\n", bug.plant, bug.about)
			missed++
		}
	}
	fmt.Printf("%d passed, %d failed\n", tried-missed, missed)
	if missed > 0 || tried == 0 {
		return 1
	}
	return 0
}

// list names workloads, faults and planted bugs; with root it also asks a real node for missing commands.
func list(ctx context.Context, base runConfig) int {
	missing := map[string][]string{}
	asked := askNode(ctx, base, missing)
	fmt.Println("workloads:")
	for _, w := range workload.All() {
		state := ""
		if len(missing[w.Name]) > 0 {
			state += fmt.Sprintf(" [the server has no %s]", strings.Join(missing[w.Name], " "))
		}
		fmt.Printf("  %-12s %s%s\n", w.Name, w.About, state)
	}
	if !asked {
		fmt.Println("  (which commands the server has was not asked: that needs root and a built server)")
	}
	fmt.Println("faults:")
	for _, fault := range nemesis.All() {
		state := ""
		if fault.LeftOut != "" {
			state = " [left out: " + fault.LeftOut + "]"
		}
		fmt.Printf("  %-17s %s%s\n", fault.Name, fault.About, state)
	}
	groups := nemesis.Groups()
	names := make([]string, 0, len(groups))
	for name := range groups {
		names = append(names, name)
	}
	sort.Strings(names)
	for _, name := range names {
		fmt.Printf("  %-17s one after the other: %s\n", name, strings.Join(groups[name], " "))
	}
	fmt.Println("planted bugs (./dev jepsen planted):")
	for _, bug := range plantedBugs {
		fmt.Printf("  %-17s %s [%s under %s]\n", bug.plant, bug.about, bug.workload, bug.nemesis)
	}
	return 0
}

func askNode(ctx context.Context, base runConfig, missing map[string][]string) bool {
	dir, err := os.MkdirTemp("", "jepsen-list-")
	if err != nil {
		return false
	}
	defer os.RemoveAll(dir)
	cluster, err := control.New(control.Config{Nodes: 1, Binary: base.binary, FaultLibrary: base.faults, Dir: dir,
		ElectionTimeout: base.electionTimeout})
	if err != nil {
		return false
	}
	defer cluster.Close(true)
	if err := cluster.Start(ctx); err != nil {
		return false
	}
	client := cluster.Nodes[0].Client(time.Second)
	defer client.Close()
	for _, w := range workload.All() {
		missing[w.Name] = w.Missing(ctx, client)
	}
	return true
}
