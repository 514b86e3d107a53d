package nemesis

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"lockstep/jepsen/control"
)

const (
	repairLimit = time.Minute
	// A node refuses to start after 16 repairs in a row, so it gets no more damage shortly before that.
	repairsMax = 14
)

// damageFlags let segments be as small as `wal-segment-size`, so that a run has several.
var damageFlags = []string{"--max-entry-size", "256kb"}

// condition is the state of a node while its files are damaged.
type condition string

const (
	running condition = "running"
	stopped condition = "stopped"
	killed  condition = "killed"
)

// A running node finds damage only when its scrubber begins the next pass, which takes long, so that is drawn less often.
var conditions = []condition{running, stopped, stopped, killed, killed}

// victim is a node whose files are damaged.
type victim struct {
	node      *control.Node
	condition condition
	harm      harm
	before    control.Damage
	done      string // to its files; empty: it had no such file
}

// await polls the node's status until `holds` is true. It is an error if the node exits by itself.
func await(node *control.Node, what string, holds func(control.Status) bool) (control.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), repairLimit)
	defer cancel()
	for {
		status, err := node.Status(context.Background())
		if err == nil && holds(status) {
			return status, nil
		}
		if exit := node.ExitStatus(); strings.HasPrefix(exit, "exit status") && exit != "exit status 0" {
			return status, fmt.Errorf("n%d has ended (%s) before %s", node.Index+1, exit, what)
		}
		if !sleep(ctx, 20*time.Millisecond) {
			return status, fmt.Errorf("n%d: %v have passed before %s; its repair is '%s'", node.Index+1, repairLimit, what,
				status.Damage.Repair)
		}
	}
}

// isWhole is false while the node loads its snapshot: it answers then, but has not read its log yet.
func isWhole(status control.Status) bool { return !status.Loading && !status.Damage.IsRepairing() }

// drawVictim chooses the damage. A crashed node that loses the end of its log can't know what it has acknowledged, and then
// votes for nobody. The others need a majority among themselves, so only one victim `mayForget`.
func drawVictim(env *Env, node *control.Node, mayForget bool) *victim {
	v := &victim{node: node, condition: conditions[env.Rand.Intn(len(conditions))]}
	most := ofEverything
	if v.condition == running {
		most = ofLogEnd
	} else if v.condition == killed && !mayForget {
		most = ofEarlierRecords
	}
	v.harm = drawHarm(env.Rand, most)
	return v
}

// killAfterCheckpoint cuts the node off, and kills it when a checkpoint covers its log. Before that, the loss of its last write
// looks like a write that never ended, which docs/CONSISTENCY.md assumes not to happen.
func killAfterCheckpoint(env *Env, node *control.Node) error {
	island, err := isolate(env, node.Index, "")
	if err != nil {
		return err
	}
	defer island.Stop(context.Background())
	_, err = await(node, "a checkpoint covered its log", func(status control.Status) bool {
		index, exists := checkpointedIndex(node.GroupDir())
		return status.Leader == 0 && (!exists || index == status.Last)
	})
	node.Kill()
	return err
}

// strike damages the files. Unless the victim is to be running, it stays down.
func (v *victim) strike(env *Env) error {
	status, err := await(v.node, "it answered", isWhole)
	v.before = status.Damage
	switch {
	case err != nil:
	case v.condition == running:
		v.node.Pause() // or it might reuse the file meanwhile
		defer v.node.Resume()
	case v.condition == stopped:
		if !v.node.Terminate(repairLimit) {
			err = fmt.Errorf("n%d did not stop", v.node.Index+1)
		}
	case v.harm.extent >= ofLogEnd:
		err = killAfterCheckpoint(env, v.node)
	default:
		v.node.Kill()
	}
	if err == nil {
		v.done, err = v.harm.inflict(v.node.GroupDir(), env.Rand)
	}
	if errors.Is(err, errNoTarget) {
		return nil
	}
	return err
}

// awaitRepair returns when no damage is left, and says if the node has found any. It need not: a running node may replace
// the file first, and a start may not need the snapshot.
func (v *victim) awaitRepair() (found bool, err error) {
	hasFound := func(status control.Status) bool {
		return status.Damage.Files > 0 && (v.condition != running || status.Damage.Files > v.before.Files)
	}
	// The first pass that ends from now on may have begun before the damage.
	scrubs := func() uint64 { return v.node.InfoOf(context.Background(), "everything")["scrubs"] }
	scrubbed := scrubs() + 2
	status, err := await(v.node, "it had repaired its files", func(status control.Status) bool {
		return isWhole(status) && (v.condition != running || v.done == "" || hasFound(status) || scrubs() >= scrubbed)
	})
	if err == nil && !hasFound(status) && v.done != "" && v.condition != running && v.harm.extent != ofSnapshot {
		err = fmt.Errorf("n%d has not noticed that its log is damaged", v.node.Index+1)
	}
	return hasFound(status), err
}

func (v *victim) String() string {
	if v.done == "" {
		return fmt.Sprintf("n%d (%s): nothing", v.node.Index+1, v.condition)
	}
	return fmt.Sprintf("n%d (%s): %s", v.node.Index+1, v.condition, v.done)
}

// catchUp returns when the node has applied a write that began after the call. Its log is then ahead of those of all nodes that
// are down, so it has every committed entry that they have.
func catchUp(node *control.Node) error {
	client := node.Client(time.Second)
	defer client.Close()
	_, err := await(node, "it had applied a new write", func(control.Status) bool {
		ctx := context.Background()
		return client.Set(ctx, "damage:barrier", 1, 0).Err() == nil && client.Get(ctx, "damage:barrier").Err() == nil
	})
	return err
}

// drawMajority gives a smallest majority of nodes that may be damaged again, and one other node. None: there are too few.
func drawMajority(ctx context.Context, env *Env) (majority []*control.Node, intact *control.Node) {
	nodes := env.Cluster.Nodes
	for _, i := range env.Rand.Perm(len(nodes)) {
		status, err := nodes[i].Status(ctx)
		if err != nil || !isWhole(status) {
			return nil, nil
		}
		if len(majority) <= len(nodes)/2 && status.Damage.RecentRepairs < repairsMax {
			majority = append(majority, nodes[i])
		} else {
			intact = nodes[i]
		}
	}
	if len(majority) <= len(nodes)/2 || intact == nil {
		return nil, nil
	}
	return majority, intact
}

func nothing(why string) Running {
	return Running{Detail: "nothing: " + why, Stop: func(context.Context) (string, bool) { return "", false }}
}

// strikeAll leaves those victims down that are not to be running.
func strikeAll(env *Env, nodes []*control.Node, intact *control.Node) (victims []*victim, detail string, err error) {
	var details []string
	for i := 0; i < len(nodes) && err == nil; i++ {
		isLast := i == len(nodes)-1
		if isLast {
			err = catchUp(intact)
		}
		if err == nil {
			v := drawVictim(env, nodes[i], isLast)
			err = v.strike(env)
			victims, details = append(victims, v), append(details, v.String())
		}
	}
	return victims, strings.Join(details, "; "), err
}

// damage hits the files of a majority. Every other time, the node that surely has all entries is cut off when the victims start
// again: if they elected a leader that lacks some, those would be lost. The fault ends when the victims have repaired their files
// and all nodes serve. It counts only if every victim has found its damage.
func damage(ctx context.Context, env *Env) (Running, error) {
	nodes, intact := drawMajority(ctx, env)
	if intact == nil {
		return nothing("a node is down or under repair, or too many have reached their limit of repairs"), nil
	}
	victims, detail, err := strikeAll(env, nodes, intact)
	island := nothing("")
	if err == nil && env.Rand.Intn(2) == 0 {
		island, err = isolate(env, intact.Index, "")
		detail += fmt.Sprintf("; n%d is cut off", intact.Index+1)
	}
	if said, ok := startAgain(nodes, "not started again", true); !ok {
		env.Violate(said)
	}
	return Running{Detail: detail, Stop: func(ctx context.Context) (string, bool) {
		island.Stop(ctx)
		repaired, err := awaitRepairs(ctx, env, victims)
		if err != nil {
			env.Violate(fmt.Sprintf("%v, after %s", err, detail))
			return err.Error(), true
		}
		return fmt.Sprintf("%d of %d nodes found damage and repaired it", repaired, len(victims)), repaired == len(victims)
	}}, err
}

func awaitRepairs(ctx context.Context, env *Env, victims []*victim) (repaired int, err error) {
	for _, v := range victims {
		found, err := v.awaitRepair()
		if err != nil {
			return repaired, err
		}
		if found {
			repaired++
		}
	}
	return repaired, env.Cluster.WaitServing(ctx, repairLimit)
}
