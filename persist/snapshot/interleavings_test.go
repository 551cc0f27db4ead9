package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
	"github.com/openclaw/edge/testnet/seeds"
)

// This file has a scheduler that explores all interleavings of store calls. Actors are nodes that follow a script, and each of their store calls
// blocks at a gate. When all actors are blocked, the scheduler chooses one to continue or to be killed, or lets time pass. It repeats the run with the
// next untried choice until none is left.

// actor is a node with a script.
type actor struct {
	*worldNode
	script   func(*actor)
	over     atomic.Bool
	killable bool
	kvFails  atomic.Bool
	free     func(store, op string) bool // reports which calls bypass the gate; if nil, none do
	stage    *stage
}

// gated is a store whose calls block at the scheduler's gate.
type gated struct {
	*memory
	a *actor
}

// waiting is a call at the gate.
type waiting struct {
	gated
	op string
	ch chan struct{}
}

func (g gated) pass(op string) error {
	if !g.a.dead.Load() && (g.a.free == nil || !g.a.free(g.name, op)) {
		w := &waiting{g, op, make(chan struct{})}
		g.a.stage.mu.Lock()
		g.a.stage.gate = append(g.a.stage.gate, w)
		g.a.stage.mu.Unlock()
		<-w.ch
	}
	if g.a.dead.Load() || g.a.kvFails.Load() && g.name == "kv" && op == "put" {
		return g.down(persist.Failed)
	}
	return nil
}

func (g gated) Put(ctx context.Context, v []persist.Value) error {
	if err := g.pass("put"); err != nil {
		return err
	}
	return g.memory.Put(ctx, v)
}

func (g gated) Get(ctx context.Context, k []persist.Entry, each func(persist.Value) error) error {
	if err := g.pass("get"); err != nil {
		return err
	}
	return g.memory.Get(ctx, k, each)
}

func (g gated) List(ctx context.Context, prefix string) ([]persist.Entry, error) {
	if err := g.pass("list"); err != nil {
		return nil, err
	}
	return g.memory.List(ctx, prefix)
}

func (g gated) Delete(ctx context.Context, k []persist.Entry) error {
	if err := g.pass("delete"); err != nil {
		return err
	}
	return g.memory.Delete(ctx, k)
}

// stage holds one run of a scene: the stores, the actors, and the acknowledged data that must not be lost.
type stage struct {
	kv, redis *memory
	actors    []*actor
	acked     content
	nap       time.Duration
	ticks     int // how often a minute may pass while a call is waiting at the gate
	kills     int
	deltas    bool // the nodes have two segments with deltas, instead of one without
	owner     func() *actor
	wrap      func(*stage, persist.Store) persist.Store // substitutes a faulty store
	spoil     func(*Manager)                            // installs a faulty rule in a Manager
	lost      error

	mu   sync.Mutex // guards gate, acked and lost
	gate []*waiting
}

func (s *stage) add(name string, writer uint64, script func(*actor)) *actor {
	a := &actor{worldNode: &worldNode{name: name, y: newToy(toySegments)}, script: script, killable: true, stage: s}
	a.alive.Store(true)
	a.writer.Store(writer)
	a.y.owns = func(int) bool { return s.owner == nil || s.owner() == a }
	cfg := toyConfig(a.y, nil, nil, nil)
	cfg.Node, cfg.Writer = name, writer
	if s.deltas {
		cfg.Segments = cfg.Segments[:2]
		withDeltas(&cfg)
	} else {
		cfg.Segments = cfg.Segments[:1]
	}
	cfg.Primary, cfg.Fallback = gated{s.kv, a}, gated{s.redis, a}
	if s.wrap != nil {
		cfg.Primary, cfg.Fallback = s.wrap(s, cfg.Primary), s.wrap(s, cfg.Fallback)
	}
	cfg.Current = func(node string, writer uint64) bool {
		return slices.ContainsFunc(s.actors, func(a *actor) bool {
			return a.alive.Load() && a.name == node && a.writer.Load() == writer
		})
	}
	a.h, _ = New(cfg)
	if s.spoil != nil {
		s.spoil(a.h)
	}
	s.actors = append(s.actors, a)
	return a
}

// save takes a snapshot on a, and records what the stores acknowledged.
func (s *stage) save(a *actor) {
	_ = a.h.save(context.Background(), true) // Snapshot would replace the deltas of bases that KV does not list yet
	if !a.dead.Load() {
		s.mu.Lock()
		defer s.mu.Unlock()
		acknowledged(a.h, a.y, s.acked)
	}
}

func (s *stage) reconcile(a *actor) {
	if !a.dead.Load() {
		a.h.reconcile(context.Background())
	}
}

// play runs the actors once. At each step it takes the option that the slice choices prescribes, or the first option once that slice is used up. It returns
// the option taken at each step, and the number of options there were.
func (s *stage) play(choices []int) (taken, widths []int) {
	for _, a := range s.actors {
		go func() { a.script(a); a.over.Store(true) }()
	}
	for {
		synctest.Wait()
		s.judge("", contentOf(s.kv, s.redis), s.acked)
		if s.deltas {
			then, worst := s.kv.staleContent()
			s.judge("a stale reader: ", worst, then)
		}
		options, over := s.options()
		if over {
			return taken, widths
		}
		choice := 0
		if len(options) > 1 {
			if len(taken) < len(choices) {
				choice = choices[len(taken)]
			}
			taken, widths = append(taken, choice), append(widths, len(options))
		}
		options[choice]()
	}
}

// judge records an error if got lacks something in want. Only the first loss is kept.
func (s *stage) judge(where string, got, want content) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := got.lacks(want); err != nil && s.lost == nil {
		s.lost = fmt.Errorf("%s%w", where, err)
	}
}

// options returns the possible next steps: a call proceeds, its node is killed before the call, or time passes.
func (s *stage) options() (options []func(), over bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.SortStableFunc(s.gate, func(a, b *waiting) int {
		return cmp.Or(cmp.Compare(slices.Index(s.actors, a.a), slices.Index(s.actors, b.a)), cmp.Compare(a.name, b.name))
	})
	busy, asleep := map[*actor]bool{}, false
	for i, w := range s.gate {
		pass := func() {
			s.mu.Lock()
			s.gate = slices.Delete(s.gate, i, i+1)
			s.mu.Unlock()
			close(w.ch)
		}
		options = append(options, pass)
		if w.a.killable && s.kills > 0 && !busy[w.a] {
			options = append(options, func() { s.kills--; w.a.alive.Store(false); w.a.dead.Store(true); pass() })
		}
		busy[w.a] = true
	}
	over = true
	for _, a := range s.actors {
		over = over && a.over.Load()
		asleep = asleep || !a.over.Load() && !busy[a]
	}
	switch {
	case asleep: // let time pass until the sleeping actor wakes
		options = append(options, func() { time.Sleep(s.nap + time.Second) })
	case s.ticks > 0 && !over:
		options = append(options, func() { s.ticks--; time.Sleep(71 * time.Second) })
	}
	return options, over
}

// explore runs a scene in every possible order. It returns the number of runs, and the loss in the first run that loses data, if any.
func explore(t *testing.T, scene func(*stage), wrong func(*stage)) (runs int, lost error) {
	var choices []int
	for {
		var taken, widths []int
		synctest.Test(t, func(t *testing.T) {
			s := &stage{kv: newMemory("kv", 60*time.Second), redis: newMemory("redis", 0), acked: content{}, nap: 70 * time.Second}
			if wrong != nil {
				wrong(s)
			}
			scene(s)
			taken, widths = s.play(choices)
			if s.lost == nil {
				s.lost = s.aftermath(t)
			}
			lost = s.lost
		})
		runs++
		if lost != nil {
			return runs, fmt.Errorf("order %v: %w", taken, lost)
		}
		last := len(taken) - 1
		for last >= 0 && taken[last]+1 >= widths[last] {
			last--
		}
		if last < 0 {
			return runs, nil
		}
		choices = append(taken[:last:last], taken[last]+1)
	}
}

// aftermath restores a new cluster from the stores alone, and returns an error if it lacks acknowledged data.
func (s *stage) aftermath(t *testing.T) error {
	y := newToy(toySegments)
	cfg := toyConfig(y, s.kv, s.redis, nil)
	cfg.Node = "z"
	if s.deltas {
		withDeltas(&cfg)
	}
	return restored(t, cfg, y).lacks(s.acked)
}

// scene is a scenario to explore. It runs a few nodes for a few simulated minutes.
type scene struct {
	name string
	play func(*stage)
}

var scenes = []scene{
	// Another node takes over a dead node's values while the dead node's last write to the fallback store is still in transit.
	{"adoption beside a late write of the dead", func(s *stage) {
		s.left("b", 7, 1, s.redis, 1)
		s.adopter("a", 4)
		s.actors = append(s.actors, s.late("b", 7))
	}},
	// A node writes to fallback, recovers, and writes to fallback again. When it is killed, another node adopts its values.
	{"adoption beside a living writer", func(s *stage) {
		b := s.add("b", 7, func(b *actor) {
			b.y.raise(0, "b", 1)
			b.kvFails.Store(true)
			s.save(b)
			b.kvFails.Store(false)
			s.save(b)
			b.y.raise(0, "b", 2)
			b.kvFails.Store(true)
			s.save(b)
		})
		b.free = func(store, op string) bool { return b.kvFails.Load() && store == "kv" && op == "put" } // a failing put changes nothing
		a := s.adopter("a", 3)
		s.kills = 1
		a.killable = false
		s.owner = func() *actor {
			if b.alive.Load() {
				return b
			}
			return a
		}
	}},
	// A node deletes its own obsolete keys, and may be killed at any step, while KV still shows the old value.
	{"own reconcile", func(s *stage) {
		s.add("a", 7, func(a *actor) {
			a.y.raise(0, "a", 1)
			a.kvFails.Store(true)
			s.save(a)
			a.kvFails.Store(false)
			s.save(a)
			s.reconcile(a)
			a.y.raise(0, "a", 2)
			a.kvFails.Store(true)
			s.save(a)
			s.reconcile(a)
			time.Sleep(70 * time.Second)
			s.reconcile(a)
			a.kvFails.Store(false)
			s.save(a)
			time.Sleep(70 * time.Second)
			s.reconcile(a)
		})
		s.kills, s.ticks = 1, 1
	}},
	// A node starts to restore at any moment while another node takes over a dead node's values.
	{"restore beside an adoption", func(s *stage) {
		s.left("b", 7, 1, s.redis, 1)
		s.left("b", 7, 2, s.kv, 2)
		a := s.adopter("a", 3)
		a.free = reads // c only reads, so its order relative to a's reads does not matter
		c := s.add("c", 3, func(c *actor) {
			s.mu.Lock()
			want := maps.Clone(s.acked)
			s.mu.Unlock()
			c.h.Restore(context.Background())
			c.free = func(string, string) bool { return true }
			time.Sleep(rereadFor)
			c.h.acquire(context.Background())
			c.h.nextSave = time.Now().Add(never) // reread as Run would, but without any saves
			c.h.reread(context.Background())
			c.h.release()
			s.judge("restored beside: ", c.y.content(), want)
		})
		c.y.owns = func(int) bool { return false }
	}},
	// As above, but the restore is fast. It must get what the fallback store held without reading the stores a second time.
	{"quick restore beside an adoption", func(s *stage) {
		s.left("b", 7, 1, s.redis, 1)
		s.nap = 10 * time.Second
		s.adopter("a", 10).free = reads
		s.add("c", 3, func(c *actor) {
			gated{s.redis, c}.pass("start")
			c.h.Restore(context.Background())
			s.judge("restored at once: ", c.y.content(), content{"0/b": 1})
		}).free = func(_, op string) bool { return op != "start" }
	}},
}

func reads(_, op string) bool { return op == "list" || op == "get" }

// left stores a value in m as if a writer had left it there when it died. Because of the lag, it may not be visible yet.
func (s *stage) left(node string, writer, sequence uint64, m *memory, number int) persist.Value {
	seg := segment.Segment{Name: "00", Cluster: "toys", Node: node, Writer: writer, Sequence: sequence, Time: time.Now(),
		Payload: fmt.Appendf(nil, `{%q:%d}`, node, number)}
	data, _ := seg.Bytes()
	v := persist.Value{Key: seg.Key("rating_bucket").String(), Version: sequence, Data: data}
	m.apply([]persist.Value{v})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acked.raise(0, node, number)
	return v
}

// late returns an actor for a writer that is no longer a member, and whose last write is still on its way.
func (s *stage) late(node string, writer uint64) *actor {
	a := &actor{worldNode: &worldNode{name: "late"}, stage: s}
	a.script = func(a *actor) {
		gated{s.redis, a}.pass("put")
		s.left(node, writer, 2, s.redis, 2)
	}
	return a
}

// adopter is a node that reconciles until nothing is left to do.
func (s *stage) adopter(name string, times int) *actor {
	return s.add(name, 1, func(a *actor) {
		for range times {
			s.reconcile(a)
			s.save(a)
			time.Sleep(s.nap)
		}
	})
}

func TestNoOrderLosesWhatWasAcknowledged(t *testing.T) {
	seeds.SkipSlow(t)
	for _, scene := range slices.Concat(scenes, deltaScenes) {
		begin := time.Now()
		runs, lost := explore(t, scene.play, nil)
		t.Logf("%s: %d orders in %v", scene.name, runs, time.Since(begin).Round(time.Millisecond))
		if lost != nil {
			t.Errorf("%s: %v", scene.name, lost)
		}
	}
}

// The same scenes must lose data under each of these faulty rules, which shows that they can detect a bug.
func TestWrongRulesAreCondemned(t *testing.T) {
	for _, rule := range []struct {
		name, scene string
		wrong       func(*stage)
	}{
		{"delete from fallback without comparing the version", "adoption beside a late write of the dead", func(s *stage) {
			s.wrap = func(_ *stage, store persist.Store) persist.Store { return careless{store.(gated)} }
		}},
		{"delete what was joined before the own write is acknowledged", "adoption beside a late write of the dead", func(s *stage) {
			s.spoil = func(h *Manager) {
				h.mayDelete = func(r role, e persist.Entry, k segment.Key) (time.Time, bool) {
					f := h.targets[r].foreign[e.Key]
					return time.Time{}, !h.isOwn(k) && f != nil && f.version == e.Version
				}
			}
		}},
		{"delete while primary may still show what was there before", "quick restore beside an adoption", func(s *stage) {
			s.spoil = func(h *Manager) {
				h.mayDelete = func(r role, e persist.Entry, k segment.Key) (time.Time, bool) {
					_, ok := h.isObsolete(r, e, k)
					return time.Time{}, ok
				}
			}
		}},
		{"delete own keys from fallback, whatever their version", "own reconcile", func(s *stage) {
			s.spoil = func(h *Manager) {
				h.mayDelete = func(r role, e persist.Entry, k segment.Key) (time.Time, bool) {
					ready, ok := h.isObsolete(r, e, k)
					return ready, ok || r == fallback && h.isOwn(k) && h.segments[0].copies[primary].last != 0
				}
			}
		}},
		{"delete a delta while primary may still show the old bases", "own chain", func(s *stage) {
			s.spoil = func(h *Manager) {
				h.mayDelete = func(r role, e persist.Entry, k segment.Key) (time.Time, bool) {
					_, ok := h.isObsolete(r, e, k)
					return time.Time{}, ok
				}
			}
		}},
		{"delete a delta once the segment of its name is taken over", "adoption of a chain by two owners", func(s *stage) {
			s.spoil = func(h *Manager) {
				h.mayDelete = func(r role, e persist.Entry, k segment.Key) (time.Time, bool) {
					base := &h.segments[0].copies[primary]
					if isDeltaKey(e.Key) && !h.isOwn(k) {
						return base.at.Add(s.kv.lag), base.last != 0
					}
					return h.isObsolete(r, e, k)
				}
			}
		}},
	} {
		t.Run(rule.name, func(t *testing.T) {
			for _, scene := range slices.Concat(scenes, deltaScenes) {
				if scene.name != rule.scene {
					continue
				}
				runs, lost := explore(t, scene.play, rule.wrong)
				if lost == nil {
					t.Fatalf("%d orders, and nobody noticed", runs)
				}
				t.Logf("condemned after %d orders: %v", runs, lost)
			}
		})
	}
}

// careless is a faulty store that deletes keys without comparing versions.
type careless struct{ gated }

func (c careless) Delete(ctx context.Context, keys []persist.Entry) error {
	keys = slices.Clone(keys)
	for i := range keys {
		keys[i].Version = 0
	}
	return c.gated.Delete(ctx, keys)
}
