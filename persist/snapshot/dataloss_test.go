package snapshot

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
)

// clear deletes all values, as if the server had restarted empty.
func (m *memory) clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.history)
}

// Data that a store has lost after acknowledging it is written again, even if nothing changes.
// Until then, no snapshot is acknowledged on the basis of that data.
func TestWhatAStoreLostIsWrittenAgain(t *testing.T) {
	for _, name := range []string{"redis", "kv", "disk"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkLossIsRepaired(t, name) })
		})
	}
}

// checkLossIsRepaired empties the named store, and checks that its content is written again and
// that writing then stops.
func checkLossIsRepaired(t *testing.T, name string) {
	kv, redis, disk, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newMemory("disk", 0), newToy(toySegments)
	y.pieces = 3
	h := mustNew(t, toyConfig(y, kv, redis, disk))
	for i := range toySegments {
		for _, number := range []string{"x", "y", "z"} {
			y.raise(i, number, 1)
		}
	}
	if name == "redis" {
		kv.failing(persist.Failed)
	}
	defer run(t, h)()
	time.Sleep(3 * time.Minute)
	store := map[string]*memory{"redis": redis, "kv": kv, "disk": disk}[name]
	if err := contentOf(store).lacks(y.content()); err != nil {
		t.Fatal(err)
	}
	store.clear()
	time.Sleep(6 * time.Minute)
	if err := contentOf(store).lacks(y.content()); err != nil {
		t.Error(err)
	}
	kv.setFault(nil)
	if name == "redis" {
		time.Sleep(10 * time.Minute)
	}
	if err := contentOf(kv).lacks(y.content()); err != nil {
		t.Error(err)
	}
	before := kv.count("put") + redis.count("put") + disk.count("put")
	time.Sleep(time.Hour)
	if n := kv.count("put") + redis.count("put") + disk.count("put"); n != before {
		t.Errorf("%d more puts: nothing is missing", n-before)
	}
}

// The reconcile that notices a loss does not leave it to the next save, which may be far away.
func TestALossIsMendedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, y := newMemory("kv", 0), fullToy()
		cfg := toyConfig(y, kv, nil, nil)
		cfg.Every, cfg.ReconcileEvery = never, time.Minute
		h := mustNew(t, cfg)
		if err := h.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		kv.clear()
		defer run(t, h)()
		time.Sleep(2 * time.Minute)
		if err := contentOf(kv).lacks(y.content()); err != nil {
			t.Error(err)
		}
	})
}

// Once it is known that no store has a segment, Snapshot returns an error.
func TestALossIsNotAcknowledged(t *testing.T) {
	for _, name := range []string{"redis", "kv"} {
		synctest.Test(t, func(t *testing.T) {
			kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
			h := mustNew(t, toyConfig(y, kv, redis, nil))
			y.raise(0, "x", 1)
			if name == "redis" {
				kv.failing(persist.Failed)
			}
			if err := h.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			kv.clear()
			redis.clear()
			time.Sleep(2 * time.Minute)
			h.reconcile(t.Context())
			kv.failing(persist.Failed)
			redis.failing(persist.Failed)
			if h.Snapshot(t.Context()) == nil {
				t.Errorf("%s lost it; acknowledged, and nobody has it", name)
			}
		})
	}
}

// A value that was deleted from the fallback store because the primary store has it does not count
// as lost.
func TestWhatWentHomeIsNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
		cfg := toyConfig(y, kv, redis, nil)
		var log bytes.Buffer
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		h := mustNew(t, cfg)
		kv.failing(persist.Failed)
		stop := run(t, h)
		for i := 0; len(kv.puts()) == 0; i++ { // in the save in which primary recovers, both stores are written
			y.raise(i%toySegments, "x", i+1)
			time.Sleep(time.Second)
			if i == 50 {
				kv.setFault(nil)
			}
		}
		time.Sleep(time.Hour)
		stop()
		if len(redis.values()) > 0 || redis.count("delete") == 0 {
			t.Fatal("nothing went home")
		}
		if strings.Contains(log.String(), "has lost") {
			t.Errorf("a loss is told:\n%s", log.String())
		}
	})
}

// Repeated calls of Snapshot while a store is failing do not extend the backoff, so they do not
// delay recovery.
func TestAskingDoesNotPutOffRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 0), newMemory("redis", 0), newToy(toySegments)
		h := mustNew(t, toyConfig(y, kv, redis, nil))
		kv.failing(persist.Failed)
		defer run(t, h)()
		for i := range 20 {
			y.raise(0, "x", i+1)
			if err := h.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		kv.setFault(nil)
		time.Sleep(28 * time.Second) // the first back-off, and a save
		if err := contentOf(kv).lacks(y.content()); err != nil {
			t.Error(err)
		}
	})
}

// If a store requested a pause when it was first read, the error from Snapshot names that store and
// includes its advice.
func TestARefusalNamesAPauseThatAReadBrought(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, y := newMemory("kv", 60*time.Second), newToy(toySegments)
		h := mustNew(t, toyConfig(y, kv, nil, nil))
		kv.setFault(func(string, int) fault {
			e := kv.down(persist.Denied)
			e.Until = time.Now().Add(time.Minute)
			return fault{err: e}
		})
		h.Restore(t.Context())
		y.raise(0, "x", 1)
		if err := h.Snapshot(t.Context()); !errors.Is(err, errDown) || persist.KindOf(err) != persist.Denied {
			t.Errorf("%v does not say why", err)
		}
	})
}
