package snapshot

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
)

func TestNothingChangedWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, disk, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newMemory("disk", 0), newToy(toySegments)
		h := mustNew(t, toyConfig(y, kv, redis, disk))
		for i := range toySegments {
			y.raise(i, "x", 1)
		}
		defer run(t, h)()
		time.Sleep(12 * time.Second)
		if len(kv.puts()) != 1 || len(kv.puts()[0]) != toySegments || len(disk.puts()) != 1 {
			t.Fatalf("first save: kv %v, disk %v", kv.puts(), disk.puts())
		}
		time.Sleep(time.Hour)
		if len(kv.puts()) != 1 || len(disk.puts()) != 1 || redis.count("put") != 0 {
			t.Fatalf("nothing changed: kv %v, disk %v, redis %v", kv.puts(), disk.puts(), redis.puts())
		}
		if n := disk.count("list"); n > 20 {
			t.Errorf("the disk was listed %d times in an hour", n)
		}
		y.raise(2, "x", 2)
		time.Sleep(time.Minute)
		want := "rating_bucket:02:a:0000000000000001"
		for _, m := range []*memory{kv, disk} {
			if p := m.puts(); len(p) != 2 || len(p[1]) != 1 || p[1][0] != want {
				t.Errorf("%s: one changed segment wrote %v", m.name, p[1:])
			}
		}
		if s := h.Stats(); time.Since(s.LastSnapshot) > 15*time.Second || s.FallbackActive() || s.Reconciles[persist.ReconcileOK] < 10 {
			t.Errorf("%+v", s)
		}
	})
}

func TestFallbackTakesExactlyWhatPrimaryRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
		h := mustNew(t, toyConfig(y, kv, redis, nil))
		for i := range toySegments {
			y.raise(i, "x", 1)
		}
		kv.setFault(func(op string, _ int) fault {
			return fault{fails: func(key string) *persist.Error {
				if strings.Contains(key, ":02:") {
					return kv.down(persist.Failed)
				}
				return nil
			}}
		})
		if err := h.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		if p := redis.puts(); len(p) != 1 || len(p[0]) != 1 || !strings.Contains(p[0][0], ":02:") {
			t.Fatalf("redis got %v", p)
		}
		if s := h.Stats(); s.Pending != 1 || !s.FallbackActive() {
			t.Errorf("pending %d, active %v", s.Pending, s.FallbackActive())
		}
		if err := h.Snapshot(t.Context()); err != nil || redis.count("put") != 1 {
			t.Errorf("%v; the same content went to redis %d times", err, redis.count("put"))
		}
	})
}

// A node that has left a segment in the fallback brings it back to the first store, also if another node owns it by then.
func TestWhoLeavesSomethingInTheFallbackClearsItUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
		owner := true
		y.owns = func(int) bool { return owner }
		h := mustNew(t, toyConfig(y, kv, redis, nil))
		y.raise(2, "x", 1)
		kv.failing(persist.Failed)
		if err := h.Snapshot(t.Context()); err != nil || !h.Stats().FallbackActive() {
			t.Fatal(err, h.Stats())
		}
		owner = false
		kv.setFault(nil)
		time.Sleep(time.Minute)
		if err := h.Snapshot(t.Context()); err != nil || h.Stats().FallbackActive() || len(kv.puts()) == 0 {
			t.Errorf("%v, %+v", err, h.Stats())
		}
	})
}

// All stores fail for an hour while the state keeps changing.
func TestAnHoursOutageIsNoStorm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
		h := mustNew(t, toyConfig(y, kv, redis, nil))
		kv.failing(persist.Failed)
		redis.failing(persist.Failed)
		defer run(t, h)()
		for i := range 3600 {
			y.raise(i%toySegments, "x", i+1)
			time.Sleep(time.Second)
		}
		t.Logf("in an hour: kv written to %d times, read %d, redis %d", kv.count("put"), kv.count("list")+kv.count("get"), redis.count("put"))
		if n := kv.count("put"); n < 40 || n > 120 {
			t.Errorf("kv was written to %d times", n)
		}
		if n := redis.count("put"); n < 40 || n > 120 {
			t.Errorf("redis was written to %d times", n)
		}
		if n := kv.count("list") + kv.count("get"); n > 100 {
			t.Errorf("kv was read %d times", n)
		}
		if s := h.Stats(); !s.LastSnapshot.IsZero() || s.WritesTo != persist.ToNowhere {
			t.Errorf("a snapshot is claimed, or that kv works: %+v", s)
		}
		kv.setFault(nil)
		time.Sleep(2 * time.Minute)
		if err := contentOf(kv).lacks(y.content()); err != nil {
			t.Error(err)
		}
	})
}

func TestAPausedStoreIsNotCalled(t *testing.T) {
	for _, whole := range []bool{true, false} { // false: the store requests the pause in a partial failure
		synctest.Test(t, func(t *testing.T) {
			kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
			h := mustNew(t, toyConfig(y, kv, redis, nil))
			e := kv.down(persist.Throttled)
			e.Until = time.Now().Add(5 * time.Minute)
			kv.setFault(func(op string, _ int) fault {
				if whole {
					return fault{err: e}
				}
				return fault{fails: func(key string) *persist.Error {
					if strings.Contains(key, ":00:") {
						return nil
					}
					return e
				}}
			})
			for i := range toySegments {
				y.raise(i, "x", 1)
			}
			defer run(t, h)()
			for i := range 280 {
				y.raise(i%toySegments, "x", i+1)
				time.Sleep(time.Second)
			}
			if n := kv.count("put") + kv.count("list"); n > 3 {
				t.Errorf("called %d times in the pause it asked for: %v", n, kv.calls)
			}
			if err := h.Snapshot(t.Context()); err != nil {
				t.Error(err)
			}
			if err := contentOf(redis).lacks(y.content()); whole && err != nil {
				t.Error(err)
			}
		})
	}
}

// A segment with several parts is never stored as a mix of old and new parts, because entries move between parts.
func TestPartsAreReplacedAsAWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, y := newMemory("kv", 60*time.Second), newToy(toySegments)
		cfg := toyConfig(y, kv, nil, nil)
		h := mustNew(t, cfg)
		stop := run(t, h)
		acked := content{}
		for n := range 60 {
			y.pieces = n/10%3 + 1
			for _, name := range []string{"a", "b", "c", "d"} {
				y.raise(0, name, n+1)
			}
			kv.setFault(func(op string, _ int) fault {
				if n%3 == 0 {
					return fault{}
				}
				return fault{fails: func(key string) *persist.Error {
					if int(key[len(key)-1])%2 == n%2 {
						return kv.down(persist.Failed)
					}
					return nil
				}}
			})
			time.Sleep(11 * time.Second)
			stop()
			acknowledged(h, y, acked)
			if err := contentOf(kv).lacks(acked); err != nil {
				t.Fatalf("round %d: %v", n, err)
			}
			stop = run(t, h)
		}
		kv.setFault(nil)
		y.pieces = 1
		y.raise(0, "a", 1000)
		time.Sleep(15 * time.Minute)
		if v := kv.values(); len(v) > 1 {
			t.Errorf("%d values are left of one segment", len(v))
		}
	})
}

func TestTheLastSnapshotLeavesTimeForFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, disk, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newMemory("disk", 0), newToy(toySegments)
		cfg := toyConfig(y, kv, nil, disk)
		cfg.Fallback = &slow{redis, time.Second, true}
		h := mustNew(t, cfg)
		y.raise(0, "x", 1)
		for _, m := range []*memory{kv, disk} {
			m.setFault(func(string, int) fault { return fault{hang: true} })
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := h.Snapshot(ctx); err != nil {
			t.Error(err)
		}
		if contentOf(redis)["0/x"] != 1 {
			t.Error("not in fallback")
		}
	})
}

// Changes made while KV hung are not in the snapshot that Redis finally accepted, and the snapshot's time reflects that.
func TestASnapshotIsAsOldAsItsContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, disk, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newMemory("disk", 0), newToy(toySegments)
		h := mustNew(t, toyConfig(y, kv, redis, disk))
		kv.setFault(func(string, int) fault { return fault{err: kv.down(persist.Failed), after: 10 * time.Second} })
		y.raise(0, "x", 1)
		began := time.Now()
		time.AfterFunc(5*time.Second, func() {
			if contentOf(disk)["0/x"] != 1 {
				t.Error("the disk waits for KV")
			}
			y.raise(0, "x", 2)
		})
		if err := h.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := contentOf(redis)["0/x"]; got != 1 || time.Since(began) < 10*time.Second {
			t.Fatalf("%d is stored after %v: the story has changed", got, time.Since(began))
		}
		if at := h.Stats().LastSnapshot; !at.Equal(began) {
			t.Errorf("all before %v is stored, it says", at.Sub(began))
		}
	})
}

// A disk that was full for minutes has room again, and is written to within seconds.
func TestADiskWithRoomIsWrittenSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, disk, y := newMemory("kv", 0), newMemory("disk", 0), newToy(toySegments)
		cfg := toyConfig(y, kv, nil, disk)
		cfg.Every = time.Second
		disk.setFault(func(string, int) fault { return fault{err: disk.down(persist.Failed)} })
		defer run(t, mustNew(t, cfg))()
		y.raise(0, "x", 1)
		time.Sleep(5 * time.Minute)
		disk.setFault(nil)
		time.Sleep(maxLocalBackoff*3/2 + 3*time.Second)
		if contentOf(disk)["0/x"] != 1 {
			t.Error("not written")
		}
	})
}

// A segment now has two parts, and the disk still holds the single value that they replaced. When the disk is full, deleting that value frees space.
func TestAFullDiskIsClearedUp(t *testing.T) {
	disk, y := newMemory("disk", 0), newToy(toySegments)
	h := mustNew(t, toyConfig(y, newMemory("kv", 0), nil, disk))
	for i, segment := range []int{0, 0, 1} {
		y.pieces = 1 + i
		if segment == 1 {
			disk.setFault(func(op string, _ int) fault {
				if op == "put" {
					return fault{err: disk.down(persist.Failed)}
				}
				return fault{}
			})
		}
		y.raise(segment, "x", 1+i)
		y.raise(segment, "y", 1+i)
		if err := h.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	h.reconcile(t.Context())
	if len(disk.values()) != 2 {
		t.Errorf("%d values are on the disk, want the two parts", len(disk.values()))
	}
}

func TestRefusedContentIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
		h := mustNew(t, toyConfig(y, kv, redis, nil))
		y.raise(0, "x", 1)
		kv.failing(persist.Rejected)
		redis.failing(persist.Rejected)
		defer run(t, h)()
		time.Sleep(time.Hour)
		if kv.count("put") != 1 || redis.count("put") != 1 {
			t.Errorf("put %d times into kv, and %d times into redis", kv.count("put"), redis.count("put"))
		}
		kv.setFault(nil)
		y.raise(0, "x", 2)
		time.Sleep(2 * time.Minute)
		if contentOf(kv)["0/x"] != 2 {
			t.Error("the next content was not written")
		}
	})
}

// While a store does not respond, each task of Run may take ten seconds. Snapshot waits for only one task, not for all that are due.
func TestASnapshotWaitsForOneThingOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
		cfg := toyConfig(y, kv, redis, nil)
		cfg.Every, cfg.ReconcileEvery = time.Second, 2*time.Second
		h := mustNew(t, cfg)
		if _, err := h.Restore(t.Context()); err != nil {
			t.Fatal(err)
		}
		defer run(t, h)()
		time.Sleep(5 * time.Second)
		kv.setFault(func(string, int) fault { return fault{err: kv.down(persist.Unknown), after: 10 * time.Second} })
		for i := range 20 {
			y.raise(0, "x", i+1)
			time.Sleep(3 * time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			began := time.Now()
			if err := h.Snapshot(ctx); err != nil {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
			cancel()
		}
	})
}

// Manager.Run alternates between saving changes and scanning the stores for values that other processes left behind (a reconcile). Here a
// reconcile is due every second but takes 3 s, so one is always overdue. Changes must still be saved.
func TestSavesAreNotStarved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
		cfg := toyConfig(y, kv, redis, nil)
		cfg.Every, cfg.ReconcileEvery = time.Second, time.Second
		kv.setFault(func(op string, _ int) fault {
			if op == "list" {
				return fault{err: kv.down(persist.Failed), after: 3 * time.Second}
			}
			return fault{}
		})
		defer run(t, mustNew(t, cfg))()
		for i := range 60 {
			y.raise(0, "x", i+1)
			time.Sleep(time.Second)
		}
		if n := kv.count("put"); n < 10 {
			t.Errorf("%d saves wrote in a minute", n)
		}
	})
}

// If Redis fails during a requested snapshot, KV is tried even though its backoff has not ended. At a clean stop there is no later chance.
func TestASnapshotTriesPrimaryWhenFallbackFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
		h := mustNew(t, toyConfig(y, kv, redis, nil))
		kv.failing(persist.Failed)
		y.raise(0, "x", 1)
		if err := h.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		kv.setFault(nil)
		redis.failing(persist.Failed)
		y.raise(0, "x", 2)
		if err := h.Snapshot(t.Context()); err != nil {
			t.Error(err)
		}
		if got := contentOf(kv)["0/x"]; got != 2 {
			t.Errorf("kv has %d", got)
		}
	})
}
