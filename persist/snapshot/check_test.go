package snapshot

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// looking is a memory store that implements persist.KeyChecker, as Redis and the disk do.
type looking struct{ *memory }

func (l looking) Look(ctx context.Context, keys []string) (found []persist.Entry, err error) {
	if _, err := l.begin(ctx, "look", len(keys)); err != nil {
		return nil, err
	}
	for _, v := range l.values() {
		if slices.Contains(keys, v.Key) {
			found = append(found, persist.Entry{Key: v.Key, Version: v.Version})
		}
	}
	return found, nil
}

// KV fails, so only the fallback store has the snapshot. Each save must check that the fallback
// store still has it before reporting it as saved.
func TestASaveChecksWhatOnlyFallbackHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", time.Minute), newMemory("redis", 0), fullToy()
		y.pieces = 2
		for i := range toySegments {
			y.raise(i, "y", i+1)
		}
		cfg := toyConfig(y, kv, nil, nil)
		cfg.Fallback = looking{redis}
		h := mustNew(t, cfg)
		kv.failing(persist.Failed)
		snapshot := func() error { time.Sleep(time.Minute); return h.Snapshot(t.Context()) }
		if err := errors.Join(snapshot(), snapshot()); err != nil {
			t.Fatal(err)
		}
		if redis.count("put") != 1 || redis.count("look") != 1 {
			t.Errorf("%d puts and %d looks, want one of each: the first save has nothing to check, and the second nothing to write", redis.count("put"), redis.count("look"))
		}
		last := h.Stats().LastSnapshot
		redis.setFault(func(op string, _ int) fault {
			if op == "look" {
				return fault{err: redis.down(persist.Failed)}
			}
			return fault{}
		})
		if err := snapshot(); err == nil || !strings.Contains(err.Error(), "cannot be verified there") || h.Stats().LastSnapshot != last {
			t.Errorf("while it cannot be checked: %v", err)
		}
		redis.setFault(nil)
		one := slices.Sorted(maps.Keys(redis.values()))[0]
		redis.remove([]persist.Entry{{Key: one}})
		if err := snapshot(); err != nil || contentOf(redis).lacks(y.content()) != nil || !h.Stats().LastSnapshot.After(last) {
			t.Errorf("a part was lost: %v", err)
		}
		if n := redis.count("put"); n != 2 {
			t.Errorf("%d puts, want one more", n)
		}
		redis.failing(persist.Failed)
		y.raise(0, "x", 100)
		h.save(t.Context(), false)
		looks := redis.count("look")
		h.save(t.Context(), false)
		if redis.count("look") != looks {
			t.Error("a store that has just failed is not left alone")
		}
	})
}

func TestACopyIsLostIfAPartIsMissing(t *testing.T) {
	now := time.Now()
	whole := storedCopy{change: 5, first: 7, last: 8, parts: []int{2, 3}, at: now}
	for name, c := range map[string]struct {
		copy     storedCopy
		upTo     time.Time
		versions map[int]uint64
		lost     bool
		blocked  int // part numbers that must not be overwritten
	}{
		"all there":             {whole, now, map[int]uint64{2: 7, 3: 8}, false, 0},
		"newer values":          {whole, now, map[int]uint64{2: 9, 3: 9}, false, 0},
		"a part missing":        {whole, now, map[int]uint64{3: 8}, true, 2},
		"an older part":         {whole, now, map[int]uint64{2: 6, 3: 8}, true, 2},
		"not visible yet":       {whole, now.Add(-1), nil, false, 0},
		"the only part missing": {storedCopy{first: 7, last: 7, parts: []int{0}, at: now}, now, nil, true, 0},
		"an empty segment":      {storedCopy{first: 7, last: 7, parts: []int{0}, at: now, empty: true}, now, nil, false, 0},
		"never stored":          {storedCopy{}, now, nil, false, 0},
	} {
		for _, r := range []role{primary, disk} {
			s := segmentState{copies: [roles]storedCopy{fallback: whole}}
			s.copies[r] = c.copy
			lost := s.forgetLost(r, c.upTo, func(part int) uint64 { return c.versions[part] })
			if lost != c.lost || lost != (s.copies[r].last == 0 && c.copy.last != 0) || len(s.blocked) != c.blocked || (lost && r == primary) != (s.copies[fallback].last == 0) {
				t.Errorf("%s in %d: lost %v, %d parts blocked, %+v", name, r, lost, len(s.blocked), s)
			}
		}
	}
	s := segmentState{copies: [roles]storedCopy{fallback: {last: 8, inFallback: map[int]uint64{2: 7}}}}
	if s.forgetLost(fallback, now, func(int) uint64 { return 7 }) || !s.forgetLost(fallback, now, func(int) uint64 { return 6 }) || s.copies[fallback].last != 0 {
		t.Errorf("in fallback: %+v", s)
	}
}

// When findLost checks a listing, a key without a version counts as present, because not every
// store lists versions. An older version, or another node's key for the same segment, does not.
func TestOnlyOwnKeysAreLookedFor(t *testing.T) {
	h := mustNew(t, toyConfig(fullToy(), newMemory("kv", 0), nil, nil))
	if err := h.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	listing := func(node string) (all []persist.Entry) {
		for _, spec := range toySpecs() {
			all = append(all, persist.Entry{Key: segment.Key{Prefix: spec.Prefix, Segment: spec.Name, Node: node, Writer: 1}.String()})
		}
		return all
	}
	if h.findLost(primary, listing("a"), time.Now()) {
		t.Error("keys without a version count as lost")
	}
	older := listing("a")
	older[1].Version = 1
	if !h.findLost(primary, older, time.Now()) {
		t.Error("a value that is as it was before counts as there")
	}
	if !h.findLost(primary, listing("b"), time.Now()) {
		t.Error("another node's keys count as this one's")
	}
}

// large is a state in which each segment has count payloads of size bytes.
type large struct {
	*toy
	count, size int
	other       int   // added to the segment number that Pack emits, to simulate a faulty State
	asked       []int // how many segments each Pack was for
}

func (l *large) Pack(_ context.Context, segments []int, emit func(int, []byte) error) error {
	l.asked = append(l.asked, len(segments))
	payload := make([]byte, l.size)
	for _, i := range segments {
		for range l.count {
			if err := emit(i+l.other, payload); err != nil {
				return err
			}
		}
	}
	return nil
}

func TestSegmentsThatAreTooLargeTogetherArePackedInHalves(t *testing.T) {
	kv, l := newMemory("kv", 0), &large{toy: fullToy(), count: 3, size: segment.MaxPayload}
	cfg := toyConfig(l.toy, kv, nil, nil)
	cfg.State = l
	if err := mustNew(t, cfg).Snapshot(t.Context()); err != nil || len(kv.values()) != l.count*toySegments {
		t.Errorf("%d values: %v", len(kv.values()), err)
	}
	if !slices.Equal(l.asked, []int{4, 2, 2}) {
		t.Errorf("packed in groups of %v", l.asked)
	}
}

func TestAStateThatPacksNonsenseIsNotSaved(t *testing.T) {
	for says, l := range map[string]*large{
		"maximum":        {toy: fullToy(), count: 1, size: segment.MaxPayload + 1},
		"not requested":  {toy: fullToy(), count: 1, size: 1, other: 100},
		"not requested ": {toy: fullToy(), count: 1, size: 1, other: -100},
	} {
		kv := newMemory("kv", 0)
		cfg := toyConfig(l.toy, kv, nil, nil)
		cfg.State = l
		h := mustNew(t, cfg)
		if err := h.Snapshot(t.Context()); err == nil || !strings.Contains(err.Error(), strings.TrimSpace(says)) || len(kv.values()) > 0 || !h.Stats().LastSnapshot.IsZero() {
			t.Errorf("%v, and %d values are stored; want %q", err, len(kv.values()), says)
		}
	}
}
