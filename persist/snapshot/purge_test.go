package snapshot

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// erasing is a toy that can erase the name "secret", and then ignores it in stored values.
type erasing struct {
	*toy
	count atomic.Uint64
}

func (e *erasing) erase() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i, numbers := range e.numbers {
		if numbers["secret"] > 0 {
			delete(numbers, "secret")
			e.counter++
			e.changes[i] = e.counter
		}
	}
	e.count.Store(1)
}

func (e *erasing) Join(s *segment.Segment) error {
	err := e.toy.Join(s)
	if e.count.Load() > 0 {
		e.erase()
	}
	return err
}

// Segment 0 has the name in a value of a node that has left, and segment 1 in this node's copy from
// a time when it owned the segment.
func TestErasedDataLeavesOlderValues(t *testing.T) {
	for name, lag := range map[string]time.Duration{"redis": 0, "kv": 75 * time.Second} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store, disk, gone := newMemory(name, lag), newMemory("disk", 0), newToy(toySegments)
				gone.raise(0, "secret", 1)
				gone.raise(0, "kept", 1)
				cfg := toyConfig(gone, store, nil, disk)
				cfg.Node, cfg.Writer = "b", 2
				if err := mustNew(t, cfg).Snapshot(t.Context()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(lag + time.Second)

				y, ownsAll := &erasing{toy: newToy(toySegments)}, true
				y.owns = func(segment int) bool { return ownsAll || segment == 0 }
				cfg = toyConfig(y.toy, store, nil, disk)
				cfg.State, cfg.Erasures, cfg.Current = y, y.count.Load, func(string, uint64) bool { return false }
				m := mustNew(t, cfg)
				y.raise(1, "secret", 1)
				if err := m.Snapshot(t.Context()); err != nil {
					t.Fatal(err)
				}
				ownsAll = false
				y.erase()
				defer run(t, m)()
				synctest.Wait()
				if err := m.Snapshot(t.Context()); err != nil {
					t.Fatal(err)
				}
				if lag > 0 {
					time.Sleep(2 * time.Minute)
				}
				for _, s := range []*memory{store, disk} {
					if c := contentOf(s); len(c) != 1 || c["0/kept"] != 1 {
						t.Errorf("%s has %v", s.name, c)
					}
				}
			})
		})
	}
}

// A node that has handed over all segments is still the only one that can replace its own values.
// It retries if the store fails.
func TestFinishWithoutOwnedSegmentsWritesErasuresAndPendingSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis := newMemory("kv", 0), newMemory("redis", 0)
		y, owns := &erasing{toy: newToy(toySegments)}, true
		y.owns = func(int) bool { return owns }
		cfg := toyConfig(y.toy, kv, redis, nil)
		cfg.State, cfg.Erasures = y, y.count.Load
		m := mustNew(t, cfg)
		snapshot := func() {
			if err := m.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		down := func(string, int) fault { return fault{err: &persist.Error{Store: "kv", Err: errDown}} }
		y.raise(0, "secret", 1)
		snapshot()
		kv.setFault(down)
		y.raise(1, "pending", 1)
		snapshot()

		owns = false
		y.erase()
		y.raise(2, "handed-over", 1)
		redis.setFault(down)
		time.AfterFunc(finishRetry/2, func() { kv.setFault(nil) })
		if err := m.Finish(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(contentOf(kv)); strings.Contains(got, "secret") || !strings.Contains(got, "pending") || strings.Contains(got, "handed-over") {
			t.Errorf("the store has %s, want only the pending segment", got)
		}
	})
}
