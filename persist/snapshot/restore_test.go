package snapshot

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// stored puts one value of a writer into a store.
func stored(t testing.TB, m *memory, s segment.Segment, payload string) persist.Value {
	t.Helper()
	if s.Cluster == "" {
		s.Cluster = "toys"
	}
	if s.Time.IsZero() {
		s.Time = time.Now()
	}
	s.Payload = []byte(payload)
	data, err := s.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	v := persist.Value{Key: s.Key("rating_bucket").String(), Version: s.Sequence, Data: data}
	m.apply([]persist.Value{v})
	return v
}

func restored(t testing.TB, cfg Config, y *toy) content {
	t.Helper()
	h := mustNew(t, cfg)
	h.Restore(context.Background())
	stop := run(t, h)
	time.Sleep(rereadFor + rereadMargin + time.Minute)
	stop()
	return y.content()
}

func TestRestoreIsTheJoinOfAllStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, disk, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newMemory("disk", 0), newToy(toySegments)
		newest := time.Now().Add(-time.Second)
		stored(t, kv, segment.Segment{Name: "00", Node: "b", Writer: 7, Sequence: 3}, `{"x":3,"y":1}`)
		time.Sleep(2 * time.Minute)
		stored(t, redis, segment.Segment{Name: "00", Node: "b", Writer: 7, Sequence: 9, Clock: []byte("newest"), Time: newest.Add(3 * time.Minute)}, `{"x":2,"z":5}`)
		stored(t, disk, segment.Segment{Name: "03", Node: "a", Writer: 9, Sequence: 1}, `{"w":4}`)
		h := mustNew(t, toyConfig(y, kv, redis, disk))
		found, err := h.Restore(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		want := content{"0/x": 3, "0/y": 1, "0/z": 5, "3/w": 4}
		if !maps.Equal(y.content(), want) {
			t.Errorf("restored %v, want %v", y.content(), want)
		}
		if found.Segments != 2 || found.Values != 3 || !found.Newest.Equal(newest.Add(3*time.Minute).Truncate(time.Millisecond)) {
			t.Errorf("%+v", found)
		}
	})
}

// After a restart within KV's lag, the listing at first does not show the key, and then shows its
// old value.
func TestRestoreReadsOnUntilTheStoreHasShownItsNewest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, y := newMemory("kv", 60*time.Second), newToy(toySegments)
		stored(t, kv, segment.Segment{Name: "00", Node: "a", Writer: 9, Sequence: 1}, `{"x":1}`)
		time.Sleep(time.Hour)
		stored(t, kv, segment.Segment{Name: "00", Node: "a", Writer: 9, Sequence: 2}, `{"x":2}`)
		stored(t, kv, segment.Segment{Name: "01", Node: "a", Writer: 9, Sequence: 3}, `{"y":3}`)
		h := mustNew(t, toyConfig(y, kv, nil, nil))
		h.Restore(t.Context())
		if y.get(0, "x") != 1 || y.get(1, "y") != 0 {
			t.Fatal("the store has no lag")
		}
		defer run(t, h)()
		time.Sleep(75 * time.Second)
		if y.get(0, "x") != 2 || y.get(1, "y") != 3 {
			t.Errorf("after 75 s: %v", y.content())
		}
		time.Sleep(10 * time.Minute)
		if y.joins != 3 {
			t.Errorf("joined %d values, each version is joined once", y.joins)
		}
		if n := kv.count("list"); n > 16 {
			t.Errorf("listed %d times in ten minutes", n)
		}
	})
}

func TestRestoreEndsWithItsContextAndNamesWhoDidNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 0), newMemory("redis", 0), newToy(toySegments)
		stored(t, kv, segment.Segment{Name: "00", Node: "a", Writer: 9, Sequence: 2}, `{"x":2}`)
		stored(t, redis, segment.Segment{Name: "00", Node: "a", Writer: 9, Sequence: 3}, `{"x":3}`)
		redis.setFault(func(string, int) fault { return fault{hang: true} })
		h := mustNew(t, toyConfig(y, kv, redis, nil))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		found, err := h.Restore(ctx)
		if err == nil || !strings.Contains(err.Error(), "redis") || strings.Contains(err.Error(), "kv") {
			t.Errorf("%v, %+v", err, found)
		}
		if y.get(0, "x") != 2 {
			t.Error("what was read does not count")
		}
		redis.setFault(nil)
		defer run(t, h)()
		time.Sleep(20 * time.Second)
		if y.get(0, "x") != 3 {
			t.Error("the store that answered late was not read")
		}
	})
}

func TestWhatCannotBeUsedIsSetAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		redis, kv, y := newMemory("redis", 0), newMemory("kv", 0), newToy(toySegments)
		change := func(v persist.Value, f func([]byte) []byte) {
			v.Version++
			v.Data = f(append([]byte(nil), v.Data...))
			kv.apply([]persist.Value{v})
		}
		flip := func(b []byte) []byte { b[len(b)/2] ^= 1; return b }
		change(stored(t, kv, segment.Segment{Name: "00", Node: "b", Writer: 1, Sequence: 1}, `{"x":1}`), flip)
		change(stored(t, kv, segment.Segment{Name: "01", Node: "b", Writer: 1, Sequence: 1}, `{"x":1}`), func(b []byte) []byte { return b[:9] })
		stored(t, kv, segment.Segment{Name: "02", Node: "b", Writer: 1, Sequence: 1, Cluster: "others"}, `{"x":1}`)
		v := stored(t, kv, segment.Segment{Name: "03", Node: "b", Writer: 1, Sequence: 1}, `{"x":1}`)
		kv.apply([]persist.Value{{Key: strings.Replace(v.Key, ":b:", ":c:", 1), Version: 1, Data: v.Data}, {Key: "rating_bucket:77:b:0000000000000001", Version: 1, Data: v.Data}, {Key: "rating_bucket:?"},
			{Key: "rating_bucket:00:d:0000000000000001", Version: 1, Data: sealed([]byte("OCsg\x02of a later version"))}})
		stored(t, kv, segment.Segment{Name: "00", Node: "e", Writer: 1, Sequence: 1}, "what the State refuses")
		aside := map[string]error{}
		cfg := toyConfig(y, kv, redis, nil)
		cfg.Current = func(string, uint64) bool { return false }
		cfg.SetAside = func(key string, _ []byte, why error) {
			if aside[key] != nil {
				t.Errorf("%s twice", key)
			}
			aside[key] = why
		}
		h := mustNew(t, cfg)
		found, err := h.Restore(t.Context())
		if err != nil || found.SetAside != 8 || found.Values != 1 {
			t.Errorf("%v, %+v", err, found)
		}
		before := len(kv.values())
		defer run(t, h)()
		time.Sleep(time.Hour)
		want := map[string]uint64{"damaged": 2, "newer": 1, "cluster": 1, "key": 3, "refused": 1}
		if got := h.Stats().SetAside; !maps.Equal(got, want) {
			t.Errorf("%v, want %v (%v)", got, want, aside)
		}
		if len(kv.values()) != before { // b's value for segment 03 was replaced by this node's
			t.Errorf("deleted what was set aside: %d of %d are left", len(kv.values()), before)
		}
	})
}

// A node that restarts repeatedly leaves only the values of its last run in a store.
func TestEarlierRunsLeaveTheStore(t *testing.T) {
	for _, c := range []struct {
		shared    bool
		lag, life time.Duration
	}{
		{false, 0, 12 * time.Second}, // a disk
		{true, time.Minute, 4 * time.Minute},
		{false, 0, 0}, // stopped before its first save
	} {
		synctest.Test(t, func(t *testing.T) {
			store := newMemory("kv", c.lag)
			for start := range uint64(20) {
				y := newToy(toySegments)
				cfg := toyConfig(y, store, nil, nil)
				cfg.Shared, cfg.Writer = c.shared, 100-start
				h := mustNew(t, cfg)
				h.Restore(t.Context())
				if want := int(start); y.get(1, "x") != want {
					t.Fatalf("start %d: %v", start, y.content())
				}
				y.raise(1, "x", int(start)+1)
				stop := run(t, h)
				time.Sleep(c.life)
				stop()
				if c.life == 0 {
					h.Finish(t.Context())
				}
				if n := len(store.values()); n > 1 {
					t.Fatalf("%+v: %d values are left", c, n)
				}
			}
		})
	}
}

// The node is stopped in its first save, while the disk writes.
func TestAStopInTheFirstSaveLeavesNothingOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, y := newMemory("disk", 0), newToy(toySegments)
		stored(t, disk, segment.Segment{Name: "00", Node: "a", Writer: 7, Sequence: 2}, `{"x":1}`)
		cfg := toyConfig(y, nil, nil, nil)
		cfg.Primary, cfg.Shared = &slow{disk, 2 * time.Second, false}, false
		h := mustNew(t, cfg)
		h.Restore(t.Context())
		y.raise(0, "x", 2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		h.save(ctx, false)
		if err := h.Finish(t.Context()); err != nil || len(disk.values()) != 1 {
			t.Errorf("%d values are on the disk: %v", len(disk.values()), err)
		}
	})
}

// A key that an earlier release stored may now belong to a different segment. The file that it was
// in must still be removed, because it may hold data that must not stay on disk.
func TestAFileWhoseEntriesHaveMovedLeavesTheDisk(t *testing.T) {
	for _, alone := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			disk, y := newMemory("disk", 0), newToy(toySegments)
			stored(t, disk, segment.Segment{Name: "00", Node: "a", Writer: 7, Sequence: 2}, `{"secret":5}`)
			y.moved = true
			cfg := toyConfig(y, disk, nil, nil)
			if !alone {
				cfg = toyConfig(y, newMemory("kv", time.Minute), nil, disk)
			}
			cfg.Shared = !alone
			h := mustNew(t, cfg)
			h.Restore(t.Context())
			defer run(t, h)()
			time.Sleep(10 * time.Minute)
			if y.get(1, "secret") != 5 {
				t.Error(y.content())
			}
			for key, v := range disk.values() {
				if s, err := segment.Decode(v.Data); err != nil || s.Name == "00" && len(s.Payload) > 0 {
					t.Errorf("%s is still there: %q, %v", key, v.Data, err)
				}
			}
		})
	}
}

// Config.Heard is true for a writer whose state arrives by gossip. Its values are not read, however
// often KV is reread. Once that writer is gone, the segment's owner adopts its newest value.
func TestWhatIsHeardIsNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, y := newMemory("kv", 60*time.Second), newToy(toySegments)
		stored(t, kv, segment.Segment{Name: "00", Node: "b", Writer: 7, Sequence: 1}, `{"x":1}`)
		stored(t, kv, segment.Segment{Name: "01", Node: "b", Writer: 6, Sequence: 1}, `{"old":1}`)
		time.Sleep(time.Hour)
		var alive, heard atomic.Bool
		alive.Store(true)
		cfg := toyConfig(y, kv, nil, nil)
		cfg.Current = func(node string, writer uint64) bool { return alive.Load() && writer == 7 }
		cfg.Heard = func(node string, writer uint64) bool { return heard.Load() && cfg.Current(node, writer) }
		h := mustNew(t, cfg)
		h.Restore(t.Context())
		if y.get(0, "x") != 1 || y.get(1, "old") != 1 {
			t.Errorf("before anybody is heard: %v", y.content())
		}
		heard.Store(true)
		defer run(t, h)()
		gets := kv.count("get")
		for n := range uint64(90) {
			stored(t, kv, segment.Segment{Name: "00", Node: "b", Writer: 7, Sequence: 2 + n}, fmt.Sprintf(`{"x":%d}`, 2+n))
			time.Sleep(2 * time.Second)
		}
		if n := kv.count("get") - gets; n != 0 || y.get(0, "x") != 1 {
			t.Errorf("%d reads of what was heard: %v", n, y.content())
		}
		alive.Store(false)
		time.Sleep(6 * time.Minute)
		if y.get(0, "x") != 91 {
			t.Errorf("its last word was %d, not 91", y.get(0, "x"))
		}
	})
}

// slowly is a store that takes a second for each value, as KV's budget may make it.
type slowly struct{ *memory }

func (s slowly) Get(ctx context.Context, keys []persist.Entry, each func(persist.Value) error) error {
	for _, k := range keys {
		time.Sleep(time.Second)
		if err := s.memory.Get(ctx, []persist.Entry{k}, each); err != nil {
			return err
		}
	}
	return nil
}

// Rereading a store can take long because of its call budget. Saves and snapshots do not wait for
// the reread to finish, and do not starve it.
func TestReadingOnStarvesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, y := newMemory("kv", 60*time.Second), newToy(toySegments)
		for i := range 90 {
			stored(t, kv, segment.Segment{Name: "01", Node: fmt.Sprint("b", i), Writer: 7, Sequence: 1}, fmt.Sprintf(`{"x%d":3}`, i))
		}
		time.Sleep(time.Hour)
		cfg := toyConfig(y, kv, nil, nil)
		cfg.Primary, cfg.Every = slowly{kv}, time.Second
		cfg.Heard = func(string, uint64) bool { return false }
		h := mustNew(t, cfg)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		h.Restore(ctx)
		defer run(t, h)()
		time.Sleep(rereadEvery)
		saves, asked := kv.count("put"), time.Duration(0)
		for i := range 70 {
			y.raise(0, "x", i+1)
			time.Sleep(time.Second)
			if i < 10 {
				continue
			}
			if n := kv.count("put") - saves; i == 10 && n < 4 {
				t.Errorf("%d saves wrote in ten seconds", n)
			}
			began := time.Now()
			if err := h.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			asked = max(asked, time.Since(began))
		}
		if n := kv.count("put") - saves; n < 60 {
			t.Errorf("%d saves wrote in a minute", n)
		}
		if asked > 2*time.Second {
			t.Errorf("a snapshot waited %v", asked)
		}
		time.Sleep(time.Minute)
		if n := len(y.content()); n != 91 {
			t.Errorf("%d of 91 values are known", n)
		}
	})
}

// Each call counts against KV's limit. The key of a later release's prefix must not be reported as
// unusable.
func TestAStoreWithALagIsListedInOneCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis := newMemory("kv", time.Minute), newMemory("redis", 0)
		kv.apply([]persist.Value{{Key: "rating_later:00:b:0000000000000001", Version: 1, Data: []byte("x")}})
		stored(t, kv, segment.Segment{Name: "00", Node: "b", Writer: 1, Sequence: 1}, `{"b":1}`)
		time.Sleep(time.Minute)
		cfg := toyConfig(newToy(toySegments), kv, redis, nil)
		cfg.Segments[3].Prefix = "rating_votes"
		found, err := mustNew(t, cfg).Restore(t.Context())
		if err != nil || found.Values != 1 || found.SetAside != 0 {
			t.Errorf("%+v, %v", found, err)
		}
		if kv.count("list") != 1 || redis.count("list") != 2 {
			t.Errorf("%d lists of kv and %d of redis", kv.count("list"), redis.count("list"))
		}
	})
}
