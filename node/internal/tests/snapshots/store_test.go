package snapshots

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/persist"
)

// firstDelta is the lowest part number of a delta. Lower ones belong to whole segments.
const firstDelta = 32768

// contents is what a store holds, by key.
type contents map[string]persist.Value

// memory is a store's data. With a lag it behaves like KV: each read of each key may show any state
// of the last lag, and versions are not compared. Without one it behaves like Redis or a disk.
type memory struct {
	name string
	lag  time.Duration

	mu        sync.Mutex // guards what follows
	rng       *rand.Rand
	keys      map[string][]revision // oldest first
	downUntil time.Time
}

// revision is the state of a key from some time on. The Data of a deleted key is nil.
type revision struct {
	persist.Value
	at time.Time
}

func newMemory(name string, lag time.Duration, seed uint64) *memory {
	return &memory{name: name, lag: lag, rng: rand.New(rand.NewPCG(seed, 1)), keys: map[string][]revision{}}
}

// write stores a value, or deletes its key if it has no Data. The caller holds mu.
func (m *memory) write(v persist.Value) {
	now, past := time.Now(), m.keys[v.Key]
	if held := m.read(v.Key, 0); m.lag == 0 && v.Version != 0 && held.Version > v.Version {
		return
	}
	for len(past) > 1 && now.Sub(past[1].at) >= m.lag {
		past = past[1:]
	}
	m.keys[v.Key] = append(past, revision{v, now})
}

// read returns the value that a key had some time ago. The caller holds mu.
func (m *memory) read(key string, age time.Duration) persist.Value {
	for _, r := range slices.Backward(m.keys[key]) {
		if time.Since(r.at) >= age {
			return r.Value
		}
	}
	return persist.Value{}
}

// staleness returns how old a state the next read shows. It prefers the extremes. The caller holds mu.
func (m *memory) staleness() time.Duration {
	return m.lag * time.Duration(min(4, max(0, m.rng.IntN(9)-2))) / 4
}

// newest returns what all readers see once the lag has passed.
func (m *memory) newest() contents { return m.view(func() time.Duration { return 0 }) }

// stale returns what a reader may see now.
func (m *memory) stale() contents { return m.view(m.staleness) }

func (m *memory) view(age func() time.Duration) contents {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := contents{}
	for key := range m.keys {
		if v := m.read(key, age()); v.Data != nil {
			all[key] = v
		}
	}
	return all
}

// failUntil starts an outage, or ends it if the time has come.
func (m *memory) failUntil(end time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.downUntil = end
}

func (m *memory) isDown() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Before(m.downUntil)
}

// process is the state that one run of a node shares among its connections to stores.
type process struct {
	mu      sync.Mutex // guards what follows
	latency time.Duration
	fuse    int // the number of writes and deletes of single keys until the process crashes; 0: no crash is planned
	dead    bool
}

func (p *process) setLatency(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.latency = d
}

// crashAt makes the process die just before its n-th write or delete of a key from now.
func (p *process) crashAt(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fuse = n
}

func (p *process) kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dead = true
}

func (p *process) isDead() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dead
}

// survivesWrite counts the write or delete of one key, and reports whether the process lives to do it.
func (p *process) survivesWrite() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fuse--
	p.dead = p.dead || p.fuse == 0
	return !p.dead
}

// connection is the persist.Store through which a process uses a memory.
type connection struct {
	store *memory
	from  *process
}

func (c connection) Name() string       { return c.store.name }
func (c connection) Lag() time.Duration { return c.store.lag }
func (c connection) Close() error       { return nil }

func (c connection) fail(op string, kind persist.Kind) error {
	return &persist.Error{Store: c.store.name, Op: op, Kind: kind, Err: errors.New("injected fault")}
}

// travel waits for the latency of a call, and reports whether the call gets a response.
func (c connection) travel() bool {
	c.from.mu.Lock()
	latency := c.from.latency
	c.from.mu.Unlock()
	time.Sleep(latency)
	return !c.from.isDead() && !c.store.isDown()
}

// change applies values in random order, so a crash leaves any subset of them. In an outage, a call
// either fails, or applies some values and loses its response.
func (c connection) change(op string, values []persist.Value) error {
	responds := c.travel()
	m := c.store
	m.mu.Lock()
	defer m.mu.Unlock()
	if !responds && m.rng.IntN(3) > 0 {
		return c.fail(op, persist.Failed)
	}
	for _, i := range m.rng.Perm(len(values)) {
		if !c.from.survivesWrite() {
			return c.fail(op, persist.Unknown)
		}
		if responds || m.rng.IntN(2) == 0 {
			m.write(values[i])
		}
	}
	if !responds {
		return c.fail(op, persist.Unknown)
	}
	return nil
}

func (c connection) Put(_ context.Context, values []persist.Value) error {
	values = slices.Clone(values)
	for i := range values {
		values[i].Data = slices.Clone(values[i].Data)
	}
	return c.change("put", values)
}

func (c connection) Delete(_ context.Context, keys []persist.Entry) error {
	var values []persist.Value
	for _, e := range keys {
		values = append(values, persist.Value{Key: e.Key, Version: e.Version})
	}
	return c.change("delete", values)
}

func (c connection) List(_ context.Context, prefix string) (listed []persist.Entry, _ error) {
	if !c.travel() {
		return nil, c.fail("list", persist.Failed)
	}
	m := c.store
	m.mu.Lock()
	defer m.mu.Unlock()
	for key := range m.keys {
		if !strings.HasPrefix(key, prefix) {
			continue
		}
		if v := m.read(key, m.staleness()); v.Data != nil {
			listed = append(listed, persist.Entry{Key: key, Version: v.Version, Size: len(v.Data)})
		}
	}
	slices.SortFunc(listed, func(a, b persist.Entry) int { return strings.Compare(a.Key, b.Key) })
	return listed, nil
}

func (c connection) Get(_ context.Context, keys []persist.Entry, each func(persist.Value) error) error {
	if !c.travel() {
		return c.fail("get", persist.Failed)
	}
	for _, e := range keys {
		c.store.mu.Lock()
		v := c.store.read(e.Key, c.store.staleness())
		c.store.mu.Unlock()
		if v.Data == nil {
			continue
		}
		v.Data = slices.Clone(v.Data)
		if err := each(v); err != nil {
			return err
		}
	}
	return nil
}
