package snapshot

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/persist"
)

// memory is an in-memory store with configurable faults. With a lag it behaves like KV: it does not compare versions, and a read may return a value
// that is up to lag old. Without a lag it behaves like Redis or a disk.
type memory struct {
	name string
	lag  time.Duration

	mu      sync.Mutex
	history map[string][]moment
	calls   map[string]int
	written [][]string // keys of each put that was acknowledged, whole or in part
	fault   func(op string, keys int) fault
	stale   func(op string) time.Duration // returns the age of a read, up to lag; if nil, every read is lag old
	removed func()                        // called after each delete; may be nil
}

// moment is the state of a key from a point in time on.
type moment struct {
	at    time.Time
	value persist.Value
	there bool
}

// fault describes how one call fails. The zero value means no failure.
type fault struct {
	err   *persist.Error
	after time.Duration // delay before err is returned
	lost  bool          // a put is applied, but its response is lost
	late  time.Duration // a put is applied after this delay, and never answered
	hang  bool          // the call blocks until its context ends
	fails func(key string) *persist.Error
}

func newMemory(name string, lag time.Duration) *memory {
	return &memory{name: name, lag: lag, history: map[string][]moment{}, calls: map[string]int{}}
}

var (
	errDown = errors.New("down by order of the test")
	errLost = errors.New("answer lost by order of the test")
)

func (m *memory) down(kind persist.Kind) *persist.Error {
	return &persist.Error{Store: m.name, Kind: kind, Err: errDown}
}

func (m *memory) Name() string       { return m.name }
func (m *memory) Lag() time.Duration { return m.lag }
func (m *memory) Close() error       { return nil }

// begin counts a call, and returns the fault to apply to it.
func (m *memory) begin(ctx context.Context, op string, keys int) (fault, error) {
	m.mu.Lock()
	m.calls[op]++
	var f fault
	if m.fault != nil {
		f = m.fault(op, keys)
	}
	m.mu.Unlock()
	if f.hang {
		<-ctx.Done()
		return f, &persist.Error{Store: m.name, Op: op, Kind: persist.Unknown, Err: ctx.Err()}
	}
	if f.err != nil {
		select {
		case <-time.After(f.after):
		case <-ctx.Done():
		}
		return f, f.err
	}
	return f, ctx.Err()
}

func (m *memory) Put(ctx context.Context, values []persist.Value) error {
	f, err := m.begin(ctx, "put", len(values))
	if err != nil {
		return err
	}
	if f.late > 0 {
		time.AfterFunc(f.late, func() { m.apply(values) })
	} else if f.fails == nil {
		m.apply(values)
	}
	if f.late > 0 || f.lost {
		return &persist.Error{Store: m.name, Op: "put", Kind: persist.Unknown, Err: errLost}
	}
	partial := &persist.Partial{Keys: map[string]*persist.Error{}}
	var done []persist.Value
	for _, v := range values {
		if f.fails != nil {
			if e := f.fails(v.Key); e != nil {
				partial.Keys[v.Key] = e
				continue
			}
		}
		done = append(done, v)
	}
	if f.fails != nil {
		m.apply(done)
	}
	m.note(done)
	if len(partial.Keys) > 0 {
		return partial
	}
	return nil
}

func (m *memory) note(values []persist.Value) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var keys []string
	for _, v := range values {
		keys = append(keys, v.Key)
	}
	m.written = append(m.written, keys)
}

func (m *memory) apply(values []persist.Value) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range values {
		if now := m.at(v.Key, time.Now()); m.lag == 0 && now.there && now.value.Version > v.Version {
			continue
		}
		m.history[v.Key] = append(m.history[v.Key], moment{time.Now(), v, true})
	}
}

// at returns the state of a key at the given time.
func (m *memory) at(key string, when time.Time) (found moment) {
	for _, one := range m.history[key] {
		if !one.at.After(when) {
			found = one
		}
	}
	return found
}

// see returns the possibly stale state of a key that a reader observes.
func (m *memory) see(op, key string) moment {
	age := m.lag
	if m.stale != nil {
		age = m.stale(op)
	}
	return m.at(key, time.Now().Add(-age))
}

func (m *memory) Get(ctx context.Context, keys []persist.Entry, each func(persist.Value) error) error {
	if _, err := m.begin(ctx, "get", len(keys)); err != nil {
		return err
	}
	for _, e := range keys {
		m.mu.Lock()
		found := m.see("get", e.Key)
		m.mu.Unlock()
		if found.there {
			if err := each(found.value); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *memory) List(ctx context.Context, prefix string) (all []persist.Entry, err error) {
	if _, err := m.begin(ctx, "list", 0); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for key := range m.history {
		if found := m.see("list", key); found.there && strings.HasPrefix(key, prefix) {
			all = append(all, persist.Entry{Key: key, Version: found.value.Version, Size: len(found.value.Data)})
		}
	}
	return all, nil
}

func (m *memory) Delete(ctx context.Context, keys []persist.Entry) error {
	f, err := m.begin(ctx, "delete", len(keys))
	if err != nil {
		return err
	}
	if f.late > 0 {
		time.AfterFunc(f.late, func() { m.remove(keys) })
		return &persist.Error{Store: m.name, Op: "delete", Kind: persist.Unknown, Err: errLost}
	}
	m.remove(keys)
	if f.lost {
		return &persist.Error{Store: m.name, Op: "delete", Kind: persist.Unknown, Err: errLost}
	}
	return nil
}

func (m *memory) remove(keys []persist.Entry) {
	if m.removed != nil {
		defer m.removed()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range keys {
		now := m.at(e.Key, time.Now())
		if !now.there || m.lag == 0 && e.Version != 0 && e.Version != now.value.Version {
			continue
		}
		m.history[e.Key] = append(m.history[e.Key], moment{at: time.Now()})
	}
}

// values returns the store's current content, without any lag.
func (m *memory) values() map[string]persist.Value {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[string]persist.Value{}
	for key := range m.history {
		if now := m.at(key, time.Now()); now.there {
			all[key] = now.value
		}
	}
	return all
}

func (m *memory) setFault(f func(op string, keys int) fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = f
}

// failing makes every call fail.
func (m *memory) failing(kind persist.Kind) {
	m.setFault(func(string, int) fault { return fault{err: m.down(kind)} })
}

func (m *memory) count(op string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.calls[op]
}

func (m *memory) puts() [][]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([][]string(nil), m.written...)
}
