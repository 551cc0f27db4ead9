package snapshot

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// The primary store fails under load: it accepts one segment, but not all of them. It must keep
// counting as failed, so each save probes it with a single segment.
func TestAFailedPrimaryIsTriedWithOneSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", time.Minute), newMemory("redis", 0), fullToy()
		h := mustNew(t, toyConfig(y, kv, redis, nil))
		var sizes []int
		most := 0
		kv.setFault(func(op string, keys int) fault {
			if op != "put" {
				return fault{}
			}
			if err := contentOf(redis).lacks(y.content()); keys == 1 && err != nil {
				t.Errorf("kv is tried before redis has everything: %v", err)
			}
			sizes = append(sizes, keys)
			if keys > most {
				return fault{err: kv.down(persist.Failed)}
			}
			return fault{}
		})
		save := func(works bool, want ...int) {
			t.Helper()
			sizes = nil
			if !works {
				y.raise(0, "x", y.get(0, "x")+1)
			}
			time.Sleep(2 * time.Minute) // longer than any backoff
			if err := h.save(t.Context(), false); err != nil {
				t.Fatal(err)
			}
			if len(sizes) != len(want) || sizes[0] != want[0] || sizes[len(sizes)-1] != want[len(want)-1] || (h.targets[primary].lastErr == nil) != works {
				t.Errorf("puts of %v segments, want %v; it works: %v", sizes, want, !works)
			}
		}
		save(false, toySegments)
		save(false, 1)
		most = 1
		save(false, 1, toySegments-1)
		most = toySegments
		save(true, 1, toySegments-2)
		if err := contentOf(kv).lacks(y.content()); err != nil {
			t.Error(err)
		}
	})
}

// A segment's clock must not be older than its payload. A restored bucket that is ahead of the
// clock would get no refill for a while.
func TestASegmentHasAClockThatIsNotOlder(t *testing.T) {
	kv := newMemory("kv", 0)
	if err := mustNew(t, toyConfig(fullToy(), kv, nil, nil)).Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	for key, v := range kv.values() {
		if s, err := segment.Decode(v.Data); err != nil || string(s.Clock) != "after pack 1" {
			t.Errorf("%s: %+v, %v", key, s, err)
		}
	}
}

// A store that accepts only some segments counts as working. The other segments go to fallback, and
// the accepted ones are counted.
func TestAPartialPut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", time.Minute), newMemory("redis", 0), fullToy()
		h := mustNew(t, toyConfig(y, kv, redis, nil))
		kv.setFault(func(string, int) fault {
			return fault{fails: func(key string) *persist.Error {
				if strings.Contains(key, ":01:") {
					return kv.down(persist.Unknown)
				}
				return nil
			}}
		})
		if err := h.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		bytes := 0
		for _, v := range kv.values() {
			bytes += len(v.Data)
		}
		s := h.Stats().Stores
		if h.targets[primary].lastErr != nil || s[0].Written != toySegments-1 || s[0].WrittenBytes != uint64(bytes) || s[1].Written != 1 {
			t.Errorf("%v, %+v", h.targets[primary].lastErr, s)
		}
		for i := range h.segments {
			if _, blocked := h.segments[i].blocked[0]; blocked != (i == 1) {
				t.Errorf("segment %d: part 0 is blocked: %v; only that of 01 may still be written", i, blocked)
			}
		}
	})
}

// A call that is canceled because the node stops does not count as a failure of the store.
func TestACallThatWasBrokenOffSaysNothingOfTheStore(t *testing.T) {
	for _, before := range []error{nil, errDown} {
		synctest.Test(t, func(t *testing.T) {
			kv := newMemory("kv", time.Minute)
			h := mustNew(t, toyConfig(fullToy(), kv, nil, nil))
			h.targets[primary].lastErr = before
			kv.setFault(hangs)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			h.save(ctx, false)
			if after := h.targets[primary].lastErr; !errors.Is(after, before) || kv.count("put") != 1 {
				t.Errorf("%d puts; before it was %v, and then %v", kv.count("put"), before, after)
			}
		})
	}
}
