// Command jepsen runs faults and load against real lockstepd processes, and judges what the clients saw.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"lockstep/jepsen/report"
)

const (
	rttDefault             = 20 * time.Millisecond
	nodesDefault           = 5
	clientsDefault         = 40
	opTimeoutDefault       = 1500 * time.Millisecond
	electionTimeoutDefault = 300 * time.Millisecond
)

func main() {
	logging.Disable() // go-redis would print every failed dial, which the history records anyway
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	code := realMain(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}

func realMain(ctx context.Context, args []string) int {
	command := "run"
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		command, args = args[0], args[1:]
	}
	c := &runConfig{}
	flags := flag.NewFlagSet("jepsen", flag.ContinueOnError)
	length := 20
	flags.StringVar(&c.workload, "workload", "register", "workload")
	flags.StringVar(&c.nemesis, "nemesis", "partition,kill", "faults, comma-separated; none")
	flags.IntVar(&length, "time", 20, "seconds of load")
	flags.IntVar(&c.rate, "rate", 500, "operations per second, all clients together")
	flags.IntVar(&c.clients, "clients", clientsDefault, "clients, spread over the nodes")
	flags.IntVar(&c.nodes, "nodes", nodesDefault, "nodes")
	flags.StringVar(&c.regions, "regions", "", "regions and their nodes, such as eu:3,us:2,asia:2; none: no regions")
	flags.IntVar(&c.shards, "shards", 0, "shards of three nodes each, or of --regions, between which slots keep moving; 0: no shards")
	flags.DurationVar(&c.rtt, "rtt", rttDefault, "with --regions or --shards: time to another one and back")
	flags.Int64Var(&c.seed, "seed", 1, "seed of schedule and load")
	flags.StringVar(&c.binary, "binary", "build/lockstepd", "lockstepd")
	flags.StringVar(&c.binary2, "binary2", "", "another lockstepd for the nemesis rolling")
	flags.StringVar(&c.cli, "cli", "build/lockstep", "lockstep")
	flags.StringVar(&c.faults, "fault-library", "build/lockstep_faults.so", "library to preload into the nodes")
	flags.StringVar(&c.adya, "adya", "", "the checker adya, to judge append, register and watch, too; publish needs it")
	nodeFlags := ""
	flags.StringVar(&nodeFlags, "node-flags", "", "more flags for the nodes, such as '--leases no'")
	flags.StringVar(&c.plant, "plant", "", "planted bug (with lockstepd_planted as --binary)")
	flags.StringVar(&c.results, "results", "jepsen/results", "directory for the runs")
	flags.DurationVar(&c.electionTimeout, "election-timeout", electionTimeoutDefault, "of the nodes")
	flags.DurationVar(&c.opTimeout, "op-timeout", opTimeoutDefault, "after which a client gives up: unknown")
	flags.BoolVar(&c.keep, "keep", false, "keep the nodes' data")
	quick := flags.Bool("quick", false, "matrix: every workload three times for 20 s")
	resume := flags.Bool("resume", false, "matrix, publish: leave out runs that --results has already; rejected ones are repeated")
	most := flags.Int("count", 0, "matrix: at most so many runs this time")
	only := flags.String("only", "", "matrix: of these workloads alone; planted: of these bugs; comma-separated")
	cellList := flags.String("cells", "", "publish: run only these cells, such as 3,7-9")
	page := flags.String("page", "jepsen/README.md", "publish: the page that gets the results")
	losses := flags.Int("faults", 0, "failover: how often the leader is lost (default 50)")
	stored := flags.String("history", "", "recheck, export: a run's history.json")
	if err := flags.Parse(args); err != nil {
		return 2
	}
	if flags.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "error: what is '%s'? ./dev help jepsen explains\n", flags.Arg(0))
		return 2
	}
	if c.shards > 0 && !given(flags, "nemesis") {
		c.nemesis = "move-leaders"
	}
	c.flags = strings.Fields(nodeFlags)
	c.length = time.Duration(length) * time.Second
	switch command {
	case "run":
		return single(ctx, c)
	case "list":
		return list(ctx, *c)
	case "matrix":
		each := 7
		if *quick {
			each, c.length = 3, 20*time.Second
		} else if !given(flags, "time") {
			c.length = time.Minute
		}
		return wholeMatrix(ctx, c, each, *only, *resume, *most)
	case "publish":
		if !given(flags, "rate") {
			c.rate = cellRate
		}
		return publish(ctx, *c, *cellList, *page, *resume)
	case "planted":
		return planted(ctx, *c, *only)
	case "failover":
		if *losses == 0 {
			*losses = 50
		}
		return failover(ctx, c, *losses)
	case "recheck":
		return recheck(c.workload, *stored, c.shards > 0)
	case "export":
		return export(*stored)
	}
	fmt.Fprintf(os.Stderr, "error: no command '%s'; ./dev help jepsen explains\n", command)
	return 2
}

func given(flags *flag.FlagSet, name string) bool {
	found := false
	flags.Visit(func(f *flag.Flag) { found = found || f.Name == name })
	return found
}

func wholeMatrix(ctx context.Context, c *runConfig, each int, only string, resume bool, most int) int {
	runs := matrixRuns(*c, each)
	if c.shards > 0 {
		runs = shardRuns(*c)
	} else if c.regions != "" {
		runs = regionRuns(*c)
	}
	if len(runs) == 0 {
		fmt.Fprintf(os.Stderr, "error: --shards is 2 to %d\n", shardsMax)
		return 2
	}
	if only != "" {
		if runs = ofWorkloads(runs, only); len(runs) == 0 {
			fmt.Fprintf(os.Stderr, "error: no workload of '%s' is in the matrix; ./dev jepsen list names them\n", only)
			return 2
		}
	}
	var earlier []*report.Run
	if resume {
		var err error
		if earlier, err = report.ReadAll(c.results); err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			return 1
		}
	}
	if !matrix(ctx, runs, earlier, most) {
		return 1
	}
	return 0
}

func single(ctx context.Context, c *runConfig) int {
	r, err := run(ctx, c)
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		return 1
	}
	fmt.Println(r.Summary())
	fmt.Println(r.Dir + "/index.html")
	if r.Verdict != report.Green {
		return 1
	}
	return 0
}
