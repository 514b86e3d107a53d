package nemesis

import (
	"context"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"time"

	"lockstep/jepsen/control"
)

func sum(nodes []*control.Node, counters ...control.Counter) int64 {
	var n int64
	for _, node := range nodes {
		for _, counter := range counters {
			n += node.Faults.Count(counter)
		}
	}
	return n
}

// diskFault sets something on nodes, takes it back, and counts.
func diskFault(nodes []*control.Node, detail, what string, counter control.Counter, set func(*control.Faults, bool)) Running {
	before := sum(nodes, counter)
	for _, node := range nodes {
		set(node.Faults, true)
	}
	return Running{Detail: detail + " " + names(nodes), Stop: func(context.Context) (string, bool) {
		n := sum(nodes, counter) - before
		for _, node := range nodes {
			set(node.Faults, false)
		}
		said, ok := startAgain(nodes, fmt.Sprintf("%d %s", n, what), n > 0)
		return said, ok
	}}
}

func slow(_ context.Context, env *Env) (Running, error) {
	us := 2000 + env.Rand.Int63n(200000)
	return delayWrites(env.some(len(env.Cluster.Nodes)), us), nil
}

func delayWrites(nodes []*control.Node, us int64) Running {
	return diskFault(nodes, fmt.Sprintf("each write takes %d us more on", us), "writes delayed", control.WritesDelayed,
		func(f *control.Faults, on bool) {
			if on {
				f.SetWriteDelay(us, false)
			} else {
				f.SetWriteDelay(0, false)
			}
		})
}

func stall(_ context.Context, env *Env) (Running, error) {
	return stallWrites(env.minority()), nil
}

func stallWrites(nodes []*control.Node) Running {
	return diskFault(nodes, "no write ends on", "writes stalled", control.WritesStalled,
		func(f *control.Faults, on bool) { f.SetStall(on) })
}

func full(ctx context.Context, env *Env) (Running, error) {
	nodes := env.some(len(env.Cluster.Nodes))
	if leader, known := env.leader(ctx); known && env.Rand.Intn(2) == 0 {
		nodes = []*control.Node{leader}
	}
	return diskFault(nodes, "no space left on", "refusals or looks at the free space", control.SpaceRefused,
		func(f *control.Faults, on bool) { f.SetNoSpace(on) }), nil
}

func broken(_ context.Context, env *Env) (Running, error) {
	return diskFault(env.minority(), "writes fail (EIO) on", "writes failed", control.WritesFailed,
		func(f *control.Faults, on bool) { f.SetFail(on) }), nil
}

// power lets writes be slow and torn on all nodes for a while, so that many are under way, then kills all nodes at once: what
// was acknowledged before its write (or sync) was complete is lost.
func power(ctx context.Context, env *Env) (Running, error) {
	nodes := env.Cluster.Nodes
	us := 20000 + env.Rand.Int63n(60000)
	for _, node := range nodes {
		node.Faults.SetWriteDelay(us, true)
	}
	wait := time.Second + time.Duration(env.Rand.Int63n(int64(time.Second)))
	sleep(ctx, wait)
	for i := 0; i < 200 && sum(nodes, control.Writing) == 0; i++ {
		time.Sleep(5 * time.Millisecond) // until a write is under way somewhere
	}
	lost := sum(nodes, control.Writing, control.HeldBytes)
	env.Cluster.KillAll()
	for _, node := range nodes {
		node.Faults.SetWriteDelay(0, false)
	}
	return Running{Detail: fmt.Sprintf("power failure after %v with writes taking %d us", wait.Round(time.Millisecond), us),
		Stop: func(context.Context) (string, bool) {
			return startAgain(nodes, fmt.Sprintf("%d writes or bytes were under way and are lost", lost), lost > 0)
		}}, nil
}

// bitflip changes one bit of a node's log or snapshot while it is down. The node must start and repair the file, although it is
// killed once more meanwhile.
func bitflip(ctx context.Context, env *Env) (Running, error) {
	node := env.Cluster.Nodes[env.Rand.Intn(len(env.Cluster.Nodes))]
	if node.Out() || node.Lost() {
		return nothing("the node is being replaced"), nil
	}
	if status, err := node.Status(ctx); err == nil && status.Damage.RecentRepairs >= repairsMax {
		return nothing("the node has reached its limit of repairs"), nil
	}
	node.Kill()
	path, offset, err := flipTarget(node, env)
	if err == nil {
		err = flipBit(path, offset)
	}
	if startErr := node.Start(); err == nil {
		err = startErr
	}
	if err != nil {
		return Running{}, err
	}
	return Running{Detail: fmt.Sprintf("bit flipped in %s of n%d at byte %d", filepath.Base(path), node.Index+1, offset),
		Stop: func(context.Context) (string, bool) {
			said, err := restartUntilWhole(node)
			if err != nil && !node.Out() && !node.Lost() {
				env.Violate(err.Error())
			}
			return said, true
		}}, nil
}

func restartUntilWhole(node *control.Node) (string, error) {
	status, err := await(node, "it answered", func(control.Status) bool { return true })
	if err != nil {
		return "the node did not start", err
	}
	said := "the node found no damage: the byte was unused, in an older snapshot, or in a write that had not ended"
	if status.Damage.Files > 0 {
		said = "the node found the damage: " + status.Damage.Last
	}
	node.Kill()
	said, _ = startAgain([]*control.Node{node}, said, true)
	_, err = await(node, "it had repaired its files", isWhole)
	return said, err
}

// usedByte draws the offset of a byte that is not 0; -1 if there is none. A new log segment has very few.
func usedByte(data []byte, random *rand.Rand) int {
	chosen, used := -1, 0
	for at, b := range data {
		if b != 0 {
			if used++; random.Intn(used) == 0 {
				chosen = at
			}
		}
	}
	return chosen
}

// flipTarget picks a used byte: one that is not 0, in a segment of the log or in a snapshot.
func flipTarget(node *control.Node, env *Env) (string, int64, error) {
	files, err := filepath.Glob(filepath.Join(node.GroupDir(), "*"))
	if err != nil {
		return "", 0, err
	}
	sort.Strings(files)
	env.Rand.Shuffle(len(files), func(i, j int) { files[i], files[j] = files[j], files[i] })
	for _, path := range files {
		data, err := os.ReadFile(path)
		if err != nil || (len(data) < 1<<20 && !strings.HasPrefix(filepath.Base(path), "snapshot-")) {
			continue // a log segment has a MiB or more; the others are small
		}
		if at := usedByte(data, env.Rand); at >= 0 {
			return path, int64(at), nil
		}
	}
	return "", 0, fmt.Errorf("no used byte found in %s", node.GroupDir())
}

func flipBit(path string, offset int64) error {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_SYNC, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	var b [1]byte
	if _, err := file.ReadAt(b[:], offset); err != nil {
		return err
	}
	b[0] ^= 1 << uint(offset%8)
	_, err = file.WriteAt(b[:], offset)
	return err
}

var disks = []*Fault{
	{Name: "disk-slow", About: "each write takes 2 to 200 ms more on some nodes", Lasting: 4 * time.Second, Start: slow},
	{Name: "disk-stall", About: "no write ends on a minority", Lasting: 3 * time.Second, Start: stall},
	{Name: "disk-full", About: "no space left on some nodes or the leader", Lasting: 4 * time.Second, Start: full},
	{Name: "disk-fail", About: "writes fail with EIO on a minority; started again when the disk is well",
		Lasting: 3 * time.Second, Start: broken},
	{Name: "power", About: "writes are slow and torn, then all nodes are killed at once", Lasting: time.Second, Start: power},
	{Name: "power-volatile", About: "the same with disks that keep unsynced writes in memory (no O_DIRECT)", Volatile: true,
		Lasting: time.Second, Start: power},
	{Name: "bitflip", About: "one bit of one node's log or snapshot changes while it is down; the node must repair it",
		Lasting: 2 * time.Second, Start: bitflip},
	{Name: "damage", About: "the logs and snapshots of a majority are damaged, while those nodes run or are down; they must repair them",
		OneGroup: true, Flags: damageFlags, Lasting: 2 * time.Second, Start: damage},
}
