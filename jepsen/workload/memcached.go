package workload

import (
	"bufio"
	"context"
	"fmt"
	"sync"
	"time"

	"lockstep/jepsen/check"
	"lockstep/jepsen/control"
	"lockstep/jepsen/history"
)

var memcached = &Workload{Name: "memcached", Shards: true, OKMin: 50,
	About: "gets, gats, set, add, cas, delete, incr and decr in Memcached's text, meta and binary protocols, on all nodes: " +
		"items and their flags are linearizable",
	Flags: []string{"--memcached-port", control.MemcachedPort},
	Wanted: []Wanted{
		{"a cas stored its item", func(op *history.Op) bool { return op.F == "cas" && op.Result == check.Done }},
		{"a cas got EXISTS", func(op *history.Op) bool { return op.F == "cas" && op.Result == check.Exists }},
		{"an incr found its item", func(op *history.Op) bool { return op.F == "incr" && op.Result > 0 }}},
	New:        func(int64) Instance { return newMemcachedRun(false) },
	NewSharded: func(int64) Instance { return newMemcachedRun(true) }}

// A key with so many unknown writes is only read from then on: each one may double the time of Porcupine's search.
const unknownWritesMax = 6

// memcachedRun has registers at the even keys: each write stores another item, so that every stale read shows. The odd keys
// are counters with few different items, so that an item often returns between a gets and its cas.
type memcachedRun struct {
	slotsMove bool
	keys      rotation
	ids       numbers // of the registers' items, and of the reads that a cas follows

	mu            sync.Mutex
	clients       map[*Worker]*memcachedClient
	unknownWrites map[int]int // by key
}

type memcachedClient struct {
	*Worker
	conn *memcachedConn // nil: not connected
	read *history.Op    // whose cas is the client's next operation; its Arg2 is the CAS value
}

func newMemcachedRun(slotsMove bool) *memcachedRun {
	return &memcachedRun{slotsMove: slotsMove, keys: rotation{width: 30, uses: 40}, clients: map[*Worker]*memcachedClient{},
		unknownWrites: map[int]int{}}
}

func (r *memcachedRun) client(w *Worker) *memcachedClient {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clients[w] == nil {
		w.usePlainPort() // Memcached has no redirects
		r.clients[w] = &memcachedClient{Worker: w}
	}
	return r.clients[w]
}

func (*memcachedRun) Setup(context.Context, *Worker) error { return nil }

func isCounter(key int) bool { return key%2 == 1 }

func (r *memcachedRun) item(w *Worker, key int) int64 {
	if isCounter(key) {
		return check.Item(w.Rand.Int63n(3), []uint32{0, 0xffffffff}[w.Rand.Intn(2)])
	}
	return check.Item(r.ids.next(), w.Rand.Uint32())
}

// countUnknownWrites adds to a key's count, and returns the sum.
func (r *memcachedRun) countUnknownWrites(key, more int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unknownWrites[key] += more
	return r.unknownWrites[key]
}

func (r *memcachedRun) Step(ctx context.Context, w *Worker) {
	c := r.client(w)
	if w.Rand.Intn(20) == 0 { // a CAS value must also hold at another node, and in another protocol
		c.disconnect()
		w.Move()
	}
	op, request := r.choose(c)
	op = c.do(ctx, op, request)
	c.read = nil
	if op.F == "read" && op.Arg != 0 && op.Outcome == history.OK && op.Result != history.Nil {
		c.read = &op
	}
	if op.F != "read" && op.Outcome == history.Info {
		r.countUnknownWrites(op.Key, 1)
	}
}

// choose the client's next operation.
func (r *memcachedRun) choose(c *memcachedClient) (history.Op, memcachedRequest) {
	key := r.keys.key(c.Rand)
	if c.read != nil {
		key = c.read.Key
	}
	write := func(command string, value int64) (history.Op, memcachedRequest) {
		return history.Op{F: command, Key: key, Arg: value}, memcachedRequest{command: command, value: value}
	}
	read := memcachedRequest{command: []string{"gets", "gets", "gets", "gats"}[c.Rand.Intn(4)]}
	switch dice := c.Rand.Intn(100); {
	case r.countUnknownWrites(key, 0) >= unknownWritesMax:
	case c.read != nil:
		item := r.item(c.Worker, key)
		return history.Op{F: "cas", Key: key, Arg: c.read.Arg, Arg2: item},
			memcachedRequest{command: "cas", value: item, cas: uint64(c.read.Arg2)}
	case dice < 25:
		return history.Op{F: "read", Key: key, Arg: r.ids.next()}, read
	case dice < 32:
		return write("delete", 0)
	case dice < 45:
		return write("add", r.item(c.Worker, key))
	case dice < 53 || (dice < 70 && !isCounter(key)):
		return write("set", r.item(c.Worker, key))
	case dice < 85 && isCounter(key):
		return write([]string{"incr", "decr"}[c.Rand.Intn(2)], 1+c.Rand.Int63n(2))
	}
	return history.Op{F: "read", Key: key}, read
}

// do sends the request and records the operation. Each new connection draws its protocol.
func (c *memcachedClient) do(ctx context.Context, op history.Op, request memcachedRequest) history.Op {
	request.key = c.Name(op.Key, fmt.Sprint("item", op.Key))
	op = c.Do(ctx, op, func(ctx context.Context, op *history.Op) error {
		if c.conn == nil {
			conn, err := c.Node.DialMemcached(ctx)
			if err != nil {
				return err
			}
			c.conn = &memcachedConn{conn, bufio.NewReader(conn), memcachedProtocols[c.Rand.Intn(len(memcachedProtocols))]}
		}
		op.Via = c.conn.protocol + " " + request.command
		_ = c.conn.SetDeadline(time.Now().Add(c.Timeout))
		reply, err := c.conn.do(request)
		if err != nil {
			c.disconnect()
			return err
		}
		op.Result = reply.result
		if request.isRead() {
			op.Arg2 = int64(reply.cas)
		}
		return nil
	})
	if op.Outcome == history.Info { // a node without a leader may answer SERVER_ERROR at once
		pause(ctx, time.Duration(100+c.Rand.Intn(200))*time.Millisecond)
	}
	return op
}

func (c *memcachedClient) disconnect() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// Final reads every key of the run, so that an item or its flags can't be lost unnoticed after its last use.
func (r *memcachedRun) Final(ctx context.Context, w *Worker) {
	c := r.client(w)
	c.disconnect()
	for key := w.Index; key < r.keys.used(); key += w.concurrent {
		c.do(ctx, history.Op{F: "read", Key: key}, memcachedRequest{command: "gets"})
	}
	c.disconnect()
}

func (r *memcachedRun) Check(h *history.History) []*check.Result {
	return []*check.Result{check.Memcached(h.Ops, r.slotsMove, checkLimit)}
}
