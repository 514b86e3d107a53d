// Package control runs a cluster of real lockstepd processes, each in a network namespace of its own, with links, clocks
// and disks that can be made to fail.
package control

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// Config of a cluster.
type Config struct {
	Nodes           int
	Regions         []string      // of the nodes, one after the other, and from the first again; none: there are no regions
	Prefixes        [][]string    // the words after `lockstep prefix merge`, for each merge prefix
	Shards          int           // among which the nodes are divided evenly; 0: there are no shards
	Distance        time.Duration // one way, between nodes of different regions or shards
	Spare           bool          // one more machine, for a node that joins
	Binary          string
	OtherBinary     string // for rolling restarts; empty: the same
	CLI             string // lockstep, which adds the shards
	FaultLibrary    string
	Dir             string // node-N.log; the data is in data/
	ElectionTimeout time.Duration
	Seed            int64
	Plant           string // for lockstepd_planted
	Flags           []string
	Volatile        bool // the disks lose unsynced writes at a kill
}

// Cluster is the nodes and the network between them.
type Cluster struct {
	Nodes   []*Node
	Spare   *Node // runs only while it takes part; nil without Config.Spare. No clients and no other faults are sent to it.
	Network *Network
	Tags    Tags
	config  Config
	leaving atomic.Bool // the last shard is being removed, or is removed
	retired atomic.Bool // the last shard is removed

	// AwaitConsumers returns when the readers of the change feed have caught up; nil if the workload has none.
	AwaitConsumers func(context.Context)

	mu     sync.Mutex
	lastID int    // the largest raft id so far
	commit uint64 // the highest index known to be committed
}

// New prepares a cluster; nothing runs yet.
func New(config Config) (*Cluster, error) {
	data := filepath.Join(config.Dir, "data")
	if err := os.MkdirAll(data, 0o755); err != nil {
		return nil, err
	}
	places := config.Nodes
	if config.Spare {
		places++
	}
	network, err := newNetwork(places, config.Seed)
	if err != nil {
		return nil, err
	}
	c := &Cluster{config: config, Network: network, lastID: config.Nodes}
	c.separateSites()
	for i := 0; i < places; i++ {
		faults, err := newFaults(filepath.Join(data, fmt.Sprintf("faults-%d", i+1)))
		if err != nil {
			network.close()
			return nil, err
		}
		faults.SetVolatile(config.Volatile)
		node := &Node{Index: i, id: i%config.shardSize() + 1, cluster: c, ns: network.nodes[i], binary: config.Binary, Faults: faults,
			Dir:     filepath.Join(data, fmt.Sprintf("node-%d", i+1)),
			LogPath: filepath.Join(config.Dir, fmt.Sprintf("node-%d.log", i+1))}
		if i < config.Nodes {
			c.Nodes = append(c.Nodes, node)
		} else {
			node.id, node.out, node.want, c.Spare = 0, true, Gone, node
		}
	}
	return c, nil
}

// all nodes, the spare one too.
func (c *Cluster) all() []*Node {
	if c.Spare == nil {
		return c.Nodes
	}
	return append(append([]*Node(nil), c.Nodes...), c.Spare)
}

// Config that the cluster was made with.
func (c *Cluster) Config() Config { return c.config }

const startLimit = 2 * time.Minute

// Start all nodes and wait until each of them answers a read.
func (c *Cluster) Start(ctx context.Context) error {
	for _, node := range c.Shard(0) {
		if err := node.Start(); err != nil {
			return err
		}
	}
	if err := waitServing(ctx, c.Shard(0), startLimit); err != nil {
		return err
	}
	if c.config.Shards == 0 {
		return c.addMergePrefixes(ctx)
	}
	return c.addShards(ctx)
}

// WaitServing waits until every node answers a linearizable read.
func (c *Cluster) WaitServing(ctx context.Context, limit time.Duration) error {
	return waitServing(ctx, c.Serving(), limit)
}

func waitServing(ctx context.Context, nodes []*Node, limit time.Duration) error {
	deadline := time.Now().Add(limit)
	for _, node := range nodes {
		for {
			client := node.Client(time.Second)
			err := client.DBSize(ctx).Err()
			client.Close()
			if err == nil {
				break
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if !node.Alive() {
				return fmt.Errorf("n%d has ended: %s", node.Index+1, node.ExitStatus())
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("n%d does not serve: %w", node.Index+1, err)
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	return nil
}

// NotSent is an error before any byte of a command left: the command was not executed.
type NotSent struct{ Err error }

func (e NotSent) Error() string { return "not sent: " + e.Err.Error() }
func (e NotSent) Unwrap() error { return e.Err }

// Client is one connection to the node (opened at need), without any retry.
func (n *Node) Client(timeout time.Duration) *redis.Client { return n.ClientWith(timeout, nil) }

// ClientWith also runs a function on each new connection.
func (n *Node) ClientWith(timeout time.Duration, onConnect func(context.Context, *redis.Conn) error) *redis.Client {
	options := n.clientOptions(timeout)
	options.OnConnect = onConnect
	return redis.NewClient(options)
}

// clientOptions turn off what go-redis does unasked: it would retry commands and dials, and would send pipelines and
// transactions over connections of their own, which are not the session that the history records.
func (n *Node) clientOptions(timeout time.Duration) *redis.Options {
	return &redis.Options{
		Addr: n.Address(), MaxRetries: -1, DialerRetries: 1, PoolSize: 1, PipelinePoolSize: -1,
		DialTimeout: timeout, ReadTimeout: timeout, WriteTimeout: timeout, PoolTimeout: timeout,
		DisableIdentity: true, Protocol: 2, ContextTimeoutEnabled: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		Dialer: func(ctx context.Context, _, address string) (net.Conn, error) {
			conn, err := n.ns.dial(ctx, address)
			if err != nil {
				return nil, NotSent{err}
			}
			return conn, nil
		}}
}

// Dial opens a bare connection to `port`, or to `redirect-port`.
func (n *Node) Dial(ctx context.Context, redirecting bool) (net.Conn, error) {
	address := n.Address()
	if redirecting {
		address = n.redirectAddress()
	}
	return n.clientOptions(0).Dialer(ctx, "tcp", address)
}

// Status is LOCKSTEP STATUS.
type Status struct {
	ID      int    `json:"id"`
	Role    string `json:"role"`
	Term    uint64 `json:"term"`
	Leader  int    `json:"leader"`
	Ready   bool   `json:"ready"`
	Loading bool   `json:"loading"`
	Commit  uint64 `json:"commit"`
	Applied uint64 `json:"applied"`
	Last    uint64 `json:"last"`
	Digest  string `json:"digest"`
	Keys    uint64 `json:"keys"`

	Groups []GroupStatus `json:"groups"` // in a cluster with regions; the first one is what the fields above are about

	ChangePending bool     `json:"change_pending"`
	Members       []Member `json:"members"`

	Damage Damage `json:"damage"` // empty before 0.6.0
}

// Damage is what a node has found wrong with its files.
type Damage struct {
	Repair        string `json:"repair"`
	Files         uint64 `json:"files"` // since its start
	RecentRepairs uint64 `json:"recent_repairs"`
	Last          string `json:"last"`
}

// IsRepairing tells if a repair has begun and not ended.
func (d Damage) IsRepairing() bool { return d.Repair != "" && d.Repair != "none" }

// GroupStatus is a node's copy of one group.
type GroupStatus struct {
	Name    string `json:"name"`
	Role    string `json:"role"`
	Term    uint64 `json:"term"`
	Applied uint64 `json:"applied"`
	Digest  string `json:"digest"`
}

// copies of all groups that the node has, in the same order on all nodes.
func (s *Status) copies() []GroupStatus {
	if len(s.Groups) > 0 {
		rank := func(i int) string { // a node lists the merge groups in the order in which it has got them
			if name := s.Groups[i].Name; strings.HasSuffix(name, "+") {
				return name
			}
			return ""
		}
		sort.SliceStable(s.Groups, func(i, j int) bool { return rank(i) < rank(j) })
		return s.Groups
	}
	return []GroupStatus{{Role: s.Role, Term: s.Term, Applied: s.Applied, Digest: s.Digest}}
}

// Status asks the node.
func (n *Node) Status(ctx context.Context) (Status, error) {
	var status Status
	if !n.Usable() {
		return status, fmt.Errorf("n%d does not run", n.Index+1)
	}
	client := n.Client(500 * time.Millisecond)
	defer client.Close()
	text, err := client.Do(ctx, "LOCKSTEP", "STATUS").Text()
	if err == nil {
		err = json.Unmarshal([]byte(text), &status)
	}
	return status, err
}

// Info is what INFO lockstep says in whole numbers; empty if the node does not answer.
func (n *Node) Info(ctx context.Context) map[string]uint64 { return n.InfoOf(ctx, "lockstep") }

// InfoOf is the same for another section.
func (n *Node) InfoOf(ctx context.Context, section string) map[string]uint64 {
	info := map[string]uint64{}
	if !n.Usable() {
		return info
	}
	client := n.Client(500 * time.Millisecond)
	defer client.Close()
	text, err := client.Info(ctx, section).Result()
	if err != nil {
		return info
	}
	for _, line := range strings.Split(text, "\r\n") {
		name, value, _ := strings.Cut(line, ":")
		if n, err := strconv.ParseUint(value, 10, 64); err == nil {
			info[name] = n
		}
	}
	return info
}

// Leader is the node that says it leads the first group, in the highest term; nil if none does.
func (c *Cluster) Leader(ctx context.Context) *Node { return c.LeaderOf(ctx, 0) }

// LeaderOf is the same for one of the groups. Group i belongs to the i-th region or shard; merge groups follow.
func (c *Cluster) LeaderOf(ctx context.Context, group int) *Node {
	var leader *Node
	var term uint64
	nodes := c.all()
	if c.config.Shards > 0 {
		nodes, group = c.Shard(group), 0
	}
	for _, node := range nodes {
		status, err := node.Status(ctx)
		if copies := status.copies(); err == nil && group < len(copies) && copies[group].Role == "leader" && copies[group].Term >= term {
			leader, term = node, copies[group].Term
		}
	}
	return leader
}

// Heal takes back every fault: links, clocks, disks, pauses; and starts what does not run.
func (c *Cluster) Heal() error {
	c.Network.Heal()
	for _, node := range c.all() {
		node.Faults.Heal()
		node.Resume()
	}
	for _, node := range c.all() {
		if !node.Alive() {
			if err := node.Start(); err != nil {
				return err
			}
		}
	}
	return nil
}

// KillAll is a power failure: kill -9 to all nodes at once.
func (c *Cluster) KillAll() {
	for _, node := range c.all() {
		_, _ = node.signal(9)
	}
	for _, node := range c.all() {
		node.Kill()
	}
}

// Converged waits until all nodes have applied the same index of each group, and compares their digests. Reads of the cluster
// must be over; ticks may still come.
func (c *Cluster) Converged(ctx context.Context, limit time.Duration) (string, error) {
	deadline := time.Now().Add(limit)
	var text string
	for time.Now().Before(deadline) && ctx.Err() == nil {
		var agreed bool
		var err error
		if text, agreed, err = c.compare(ctx); agreed || err != nil {
			return text, err
		}
		time.Sleep(50 * time.Millisecond)
	}
	return text, fmt.Errorf("nodes did not converge:%s", text)
}

// compare the copies of all nodes once. An error: copies of the same index differ.
func (c *Cluster) compare(ctx context.Context) (text string, agreed bool, err error) {
	type place struct {
		group string
		index uint64
	}
	digests := map[place]map[string]int{}
	groups := map[string]bool{}
	for _, node := range c.Serving() {
		status, err := node.Status(ctx)
		if err != nil {
			text += fmt.Sprintf(" n%d: %v;", node.Index+1, err)
			continue
		}
		text += fmt.Sprintf(" n%d:", node.Index+1)
		for _, copied := range status.copies() {
			if c.config.Shards > 0 {
				copied.Name = strings.TrimSpace(ShardName(node.Shard()) + " " + copied.Name)
			}
			at := place{copied.Name, copied.Applied}
			if digests[at] == nil {
				digests[at] = map[string]int{}
			}
			digests[at][copied.Digest]++
			groups[copied.Name] = true
			text += fmt.Sprintf(" %sapplied %d digest %s;", prefixed(copied.Name), copied.Applied, copied.Digest)
		}
	}
	same := 0
	for at, found := range digests {
		if len(found) > 1 {
			return text, false, fmt.Errorf("digests differ at index %d:%s", at.index, text)
		}
		for _, count := range found {
			if count == c.config.shardSize() {
				same++
			}
		}
	}
	return text, same > 0 && same == len(groups), nil
}

func prefixed(group string) string {
	if group == "" {
		return ""
	}
	return group + " "
}

// Close kills what runs and removes the namespaces; with removeData also the nodes' directories.
func (c *Cluster) Close(removeData bool) {
	c.KillAll()
	c.Network.close()
	if removeData {
		os.RemoveAll(filepath.Join(c.config.Dir, "data"))
	}
}
