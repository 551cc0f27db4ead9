package snapshot

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// The values of dead writers are adopted and deleted, even if they contain nothing new to the adopting node.
func TestNothingIsLeftOfTheDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
		cfg := toyConfig(y, kv, redis, nil)
		cfg.Current = func(string, uint64) bool { return false }
		h := mustNew(t, cfg)
		y.raise(0, "b", 5)
		defer run(t, h)()
		time.Sleep(5 * time.Minute)
		stored(t, redis, segment.Segment{Name: "00", Node: "b", Writer: 7, Sequence: 2}, `{"b":5}`)
		stored(t, kv, segment.Segment{Name: "00", Node: "a", Writer: 7, Sequence: 2}, `{"b":4}`)
		time.Sleep(20 * time.Minute)
		if n := len(redis.values()); n != 0 {
			t.Errorf("%d values in redis", n)
		}
		if v := kv.values(); len(v) != 1 {
			t.Errorf("in kv: %v", v)
		}
	})
}

// A member writes to KV and dies. The listing still shows its previous value, which was joined and rewritten long ago. The key must not be deleted
// before the last write is visible, even if reading the values of other writers from KV has taken a minute.
func TestTheLastWordOfTheDeadIsAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, y, alive := newMemory("kv", 60*time.Second), newToy(toySegments), true
		cfg := toyConfig(y, kv, nil, nil)
		cfg.Current = func(string, uint64) bool { return alive }
		cfg.Primary = slowly{kv}
		stored(t, kv, segment.Segment{Name: "00", Node: "b", Writer: 7, Sequence: 1}, `{"b":1}`)
		time.Sleep(time.Hour)
		h := mustNew(t, cfg)
		h.Restore(t.Context())
		h.Snapshot(t.Context())
		time.Sleep(time.Hour)
		for i := range 65 {
			stored(t, kv, segment.Segment{Name: "00", Node: fmt.Sprint("c", i), Writer: 7, Sequence: 1}, `{"c":1}`)
		}
		time.Sleep(time.Minute)
		stored(t, kv, segment.Segment{Name: "00", Node: "b", Writer: 7, Sequence: 2}, `{"b":2}`)
		alive = false
		for range 5 {
			h.reconcile(t.Context())
			h.Snapshot(t.Context())
			if got := contentOf(kv)["0/b"]; got != 2 {
				t.Fatalf("kv has %d, 2 was acknowledged", got)
			}
			time.Sleep(70 * time.Second)
		}
		if n := len(kv.values()); n != 1 || y.get(0, "b") != 2 {
			t.Errorf("%d values are left, %v", n, y.content())
		}
	})
}

// The listing shows a newer version of a key than a read returns. The key must not be deleted, because its newest value has not been merged yet.
func TestOnlyTheVersionThatWasJoinedIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, y := newMemory("kv", 60*time.Second), newToy(toySegments)
		kv.stale = func(op string) time.Duration {
			if op == "get" {
				return time.Hour
			}
			return 0
		}
		cfg := toyConfig(y, kv, nil, nil)
		cfg.Current = func(string, uint64) bool { return false }
		stored(t, kv, segment.Segment{Name: "00", Node: "b", Writer: 7, Sequence: 1}, `{"b":1}`)
		time.Sleep(2 * time.Hour)
		stored(t, kv, segment.Segment{Name: "00", Node: "b", Writer: 7, Sequence: 2}, `{"b":2}`)
		h := mustNew(t, cfg)
		for range 60 {
			h.reconcile(context.Background())
			h.Snapshot(context.Background())
			time.Sleep(70 * time.Second)
			if got := contentOf(kv)["0/b"]; got != 2 {
				t.Fatalf("kv has %d, 2 was acknowledged", got)
			}
		}
		if len(kv.values()) != 1 || y.get(0, "b") != 2 {
			t.Errorf("not adopted at last: %v", y.content())
		}
	})
}

// After an outage of the primary store, the fallback store is emptied as soon as the lag allows, not at the next periodic reconcile.
func TestRecoveryEmptiesFallbackSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
		cfg := toyConfig(y, kv, redis, nil)
		cfg.ReconcileEvery = 5 * time.Hour
		h := mustNew(t, cfg)
		defer run(t, h)()
		time.Sleep(time.Hour)
		for i := range toySegments {
			y.raise(i, "x", 1)
		}
		most := 0
		kv.setFault(func(op string, keys int) fault {
			if kv.calls[op] > 1 {
				most = max(most, keys)
			}
			return fault{err: kv.down(persist.Failed)}
		})
		time.Sleep(10 * time.Minute)
		if s := h.Stats(); s.Pending != toySegments || most > 1 {
			t.Errorf("pending %d; a failing store got %d values at once", s.Pending, most)
		}
		kv.setFault(nil)
		time.Sleep(4 * time.Minute)
		if s := h.Stats(); s.Pending != 0 || s.FallbackActive() || len(redis.values()) != 0 || len(kv.values()) != toySegments {
			t.Errorf("pending %d, redis %d, kv %d", s.Pending, len(redis.values()), len(kv.values()))
		}
	})
}

func TestAGainedSegmentIsWrittenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, y, mine := newMemory("kv", 60*time.Second), newToy(toySegments), true
		y.owns = func(int) bool { return mine }
		h := mustNew(t, toyConfig(y, kv, nil, nil))
		y.raise(0, "x", 1)
		for _, step := range []struct {
			mine bool
			puts int
		}{{true, 1}, {false, 1}, {false, 1}, {true, 2}, {true, 2}} {
			mine = step.mine
			time.Sleep(kv.lag)
			if err := h.Snapshot(t.Context()); err != nil || len(kv.puts()) != step.puts {
				t.Fatalf("%v; %d puts, want %d", err, len(kv.puts()), step.puts)
			}
		}
	})
}

// A delete that got no response is applied late, after its part number would normally have been reused.
func TestADeleteThatIsDoneLateHarmsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, y := newMemory("kv", 60*time.Second), newToy(toySegments)
		h := mustNew(t, toyConfig(y, kv, nil, nil))
		write := func(pieces, number int) {
			y.pieces = pieces
			y.raise(0, "x", number)
			y.raise(0, "y", number)
			if err := h.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		write(1, 1)
		time.Sleep(70 * time.Second)
		write(2, 2) // written under new part numbers, next to the first copy
		time.Sleep(125 * time.Second)
		kv.setFault(func(op string, _ int) fault {
			if op == "delete" {
				return fault{late: 90 * time.Second}
			}
			return fault{}
		})
		h.reconcile(t.Context())
		if kv.count("delete") != 1 {
			t.Fatal("nothing was to be deleted")
		}
		write(1, 3)
		time.Sleep(100 * time.Second)
		if got := contentOf(kv)["0/x"]; got != 3 {
			t.Errorf("%d after the late delete, 3 was acknowledged", got)
		}
	})
}

// Nothing is written to an idle fallback, so only a reconciliation can notice that it has failed or recovered.
func TestAnIdleFallbackThatFailsIsReportedUntilItRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis := newMemory("kv", 60*time.Second), newMemory("redis", 0)
		cfg := toyConfig(newToy(toySegments), kv, redis, nil)
		var log bytes.Buffer
		cfg.Logger, cfg.ReconcileEvery = slog.New(slog.NewTextHandler(&log, nil)), 10*time.Minute
		h := mustNew(t, cfg)
		stop := run(t, h)
		want := func(when string, failing bool) {
			if stores := h.Stats().Stores; stores[0].Failing || stores[1].Failing != failing {
				t.Errorf("%s: %+v", when, stores)
			}
		}
		time.Sleep(5 * time.Minute)
		want("at first", false)
		redis.failing(persist.Failed)
		for h.Stats().Reconciles[persist.ReconcileFailed] == 0 {
			time.Sleep(time.Second)
		}
		want("after a failed reconciliation", true)
		redis.setFault(nil)
		time.Sleep(70 * time.Second)
		want("after the repair", false)
		stop()
		if got := strings.Count(log.String(), `reconciliation failed" store=redis`); got != 1 {
			t.Errorf("the failure is logged %d times:\n%s", got, &log)
		}
	})
}
