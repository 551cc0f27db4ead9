package snapshot

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/seeds"
)

// Nodes share lagging and failing stores, are killed and restarted at random moments, and pass segments between them. A new cluster that has only the
// stores must restore everything that the stores acknowledged.
func TestEverythingAcknowledgedIsRestored(t *testing.T) {
	seeds.Run(t, 50, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { chaos(t, seed, false) })
		synctest.Test(t, func(t *testing.T) { chaos(t, seed, true) })
	})
}

// world is a set of nodes that share two stores.
type world struct {
	kv, redis *memory
	random    *rand.Rand
	nodes     []*worldNode
	acked     content
	deltas    bool
	retired   []SegmentSpec
	isIdle    bool // the nodes change nothing themselves
}

type worldNode struct {
	name   string
	writer atomic.Uint64
	y      *toy
	h      *Manager
	disk   *memory
	stop   func()
	alive  atomic.Bool
	dead   atomic.Bool // once set, the node's store calls have no effect
}

// mortal wraps a store for a node that may be killed at any time.
type mortal struct {
	*memory
	n *worldNode
}

func (m mortal) Put(ctx context.Context, v []persist.Value) error {
	if m.n.dead.Load() {
		return m.down(persist.Failed)
	}
	return m.memory.Put(ctx, v)
}
func (m mortal) Delete(ctx context.Context, k []persist.Entry) error {
	if m.n.dead.Load() {
		return m.down(persist.Failed)
	}
	return m.memory.Delete(ctx, k)
}

func (w *world) start(n *worldNode) {
	n.writer.Store(w.random.Uint64())
	n.y = newToy(toySegments)
	n.alive.Store(true)
	n.dead.Store(false)
	n.y.pieces = w.random.IntN(3)
	n.y.owns = func(segment int) bool { return w.owner(segment) == n }
	cfg := toyConfig(n.y, nil, nil, nil)
	cfg.Node, cfg.Writer = n.name, n.writer.Load()
	cfg.Primary, cfg.Fallback, cfg.Disk = mortal{w.kv, n}, mortal{w.redis, n}, mortal{n.disk, n}
	cfg.ReconcileEvery = time.Minute
	cfg.Current = func(node string, writer uint64) bool {
		for _, n := range w.nodes {
			if n.name == node {
				return n.alive.Load() && n.writer.Load() == writer
			}
		}
		return false
	}
	if w.deltas {
		withDeltas(&cfg)
	}
	cfg.Segments = append(cfg.Segments, w.retired...)
	n.h, _ = New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	over := make(chan struct{})
	go func() {
		defer close(over)
		restore, done := context.WithTimeout(ctx, 20*time.Second)
		defer done()
		n.h.Restore(restore)
		n.h.Run(ctx)
	}()
	n.stop = func() { cancel(); <-over }
}

// kill stops a node abruptly, without a final snapshot.
func (w *world) kill(n *worldNode) {
	n.alive.Store(false)
	n.dead.Store(true)
	n.stop()
}

// owner picks the live node that owns a segment, in a way that resembles rendezvous hashing.
func (w *world) owner(segment int) (best *worldNode) {
	for i, n := range w.nodes {
		if n.alive.Load() && (best == nil || (segment*7+i*5)%11 > 5) {
			best = n
		}
	}
	return best
}

// harvest adds to w.acked the data that the stores have acknowledged to the live nodes.
func (w *world) harvest() {
	synctest.Wait()
	for _, n := range w.nodes {
		if n.alive.Load() && n.h.acquire(context.Background()) == nil {
			acknowledged(n.h, n.y, w.acked)
			n.h.release()
		}
	}
}

// weather returns a randomly chosen fault function for a store.
func (w *world) weather(m *memory) func(string, int) fault {
	kind, r := w.random.IntN(9), rand.New(rand.NewPCG(w.random.Uint64(), 5)) // the lock of the store m guards r
	return func(op string, _ int) fault {
		e := m.down(persist.Failed)
		switch {
		case kind < 3:
			return fault{}
		case kind == 3:
			return fault{err: e}
		case kind == 4 && op == "put":
			return fault{fails: func(string) *persist.Error {
				if r.IntN(2) == 0 {
					return e
				}
				return nil
			}}
		case kind == 5 && (op == "put" || op == "delete"):
			return fault{lost: r.IntN(2) == 0}
		case kind == 6 && (op == "put" || op == "delete"):
			if r.IntN(2) == 0 {
				return fault{late: time.Duration(r.IntN(100)+1) * time.Second}
			}
		case kind == 7:
			return fault{hang: r.IntN(3) == 0}
		case kind == 8 && r.IntN(2) == 0:
			return fault{err: e}
		}
		return fault{}
	}
}

func newWorld(seed uint64, deltas bool) *world {
	w := &world{deltas: deltas, kv: newMemory("kv", 60*time.Second), redis: newMemory("redis", 0), acked: content{}}
	w.random = rand.New(rand.NewPCG(seed, 3))
	random := rand.New(rand.NewPCG(seed, 4)) // the lock of w.kv guards this random source
	w.kv.stale = func(string) time.Duration { return time.Duration(random.Int64N(int64(w.kv.lag))) }
	for _, name := range []string{"a", "b", "c"}[:1+seed%3] {
		w.nodes = append(w.nodes, &worldNode{name: name, disk: newMemory("disk", 0)})
	}
	return w
}

func chaos(t *testing.T, seed uint64, deltas bool) {
	w := newWorld(seed, deltas)
	for range 40 {
		w.step()
	}
	w.harvest()
	for _, n := range w.nodes {
		if n.alive.Load() {
			w.kill(n)
		}
	}
	w.kv.setFault(nil)
	w.redis.setFault(nil)
	y := newToy(toySegments)
	cfg := toyConfig(y, w.kv, w.redis, nil)
	if deltas {
		withDeltas(&cfg)
	}
	if err := restored(t, cfg, y).lacks(w.acked); err != nil {
		t.Errorf("after restore %v", err)
	}
}

// step performs one random event, and advances the time by about half a minute.
func (w *world) step() {
	r := w.random
	n := w.nodes[r.IntN(len(w.nodes))]
	switch r.IntN(6) {
	case 0:
		w.kv.setFault(w.weather(w.kv))
	case 1:
		w.redis.setFault(w.weather(w.redis))
	case 2:
		if n.alive.Load() {
			w.kill(n)
		}
	case 3:
		if n.alive.Load() && r.IntN(2) == 0 {
			n.h.Snapshot(context.Background())
			n.alive.Store(false)
			n.stop()
		}
	}
	if n.h == nil || !n.alive.Load() && r.IntN(2) == 0 {
		w.start(n)
	}
	for range r.IntN(6) {
		for _, n := range w.nodes {
			if n.alive.Load() && !w.isIdle {
				for range r.IntN(3) {
					n.y.raise(r.IntN(toySegments), n.name, n.y.get(0, n.name)+r.IntN(1000))
				}
			}
		}
		time.Sleep(time.Duration(r.IntN(12000)) * time.Millisecond)
	}
	w.harvest()
}
