package snapshot

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// In every case, the Manager has already stored segment 00 as a single part, number 0, with
// sequence number 10.
func TestIsObsolete(t *testing.T) {
	const lag = time.Minute
	now := time.Now()
	stored := storedCopy{change: 1, first: 10, last: 10, parts: []int{0}, at: now}
	own := segment.Key{Prefix: "rating_bucket", Segment: "00", Node: "a", Writer: 1}
	part1, other := own, own
	part1.Part, other.Node = 1, "b"
	joined := foreignKey{version: 5, joinedAt: 9, gone: now.Add(-time.Hour)}
	with := func(change func(*foreignKey)) *foreignKey { f := joined; change(&f); return &f }
	for _, c := range []struct {
		name     string
		r        role
		key      segment.Key
		version  uint64
		known    *foreignKey
		obsolete bool
		after    time.Duration // expected time from now until the key may be deleted
	}{
		{"an older part of its own", primary, part1, 9, nil, true, lag},
		{"the number of a part that the copy has", primary, own, 9, nil, false, 0},
		{"a part as new as the copy", primary, part1, 10, nil, false, 0},
		{"a version that is not known", primary, part1, 0, nil, false, 0},
		{"in fallback, as new as the copy", fallback, own, 10, nil, true, lag},
		{"in fallback, newer", fallback, own, 11, nil, false, 0},
		{"on disk", disk, part1, 9, nil, true, 0},
		{"another node's, joined before the copy was made", primary, other, 5, &joined, true, lag},
		{"the same in fallback", fallback, other, 5, &joined, true, lag},
		{"the same, and the node was there just now", primary, other, 5, with(func(f *foreignKey) { f.gone = now.Add(lag) }), true, 2 * lag},
		{"another node's, not joined", primary, other, 5, nil, false, 0},
		{"joined after the copy was made", primary, other, 5, with(func(f *foreignKey) { f.joinedAt = 10 }), false, 0},
		{"changed since it was joined", primary, other, 6, &joined, false, 0},
		{"of a node that may still write", primary, other, 5, with(func(f *foreignKey) { f.gone = time.Time{} }), false, 0},
		{"unusable", primary, other, 5, with(func(f *foreignKey) { f.unusable = true }), false, 0},
	} {
		h := mustNew(t, toyConfig(newToy(toySegments), newMemory("kv", lag), newMemory("redis", 0), newMemory("disk", 0)))
		h.segments[0] = segmentState{owned: true, copies: [roles]storedCopy{primary: stored, disk: stored}}
		if c.known != nil {
			h.targets[c.r].foreign[c.key.String()] = c.known
		}
		entry := persist.Entry{Key: c.key.String(), Version: c.version}
		ready, ok := h.isObsolete(c.r, entry, c.key)
		if ok != c.obsolete || ok && !ready.Equal(now.Add(c.after)) {
			t.Errorf("%s: obsolete %v, after %v", c.name, ok, ready.Sub(now))
		}
		h.segments[0].owned = false
		if _, ok := h.isObsolete(c.r, entry, c.key); c.known != nil && ok {
			t.Errorf("%s: deleted by a node that does not own the segment", c.name)
		}
		h.segments[0] = segmentState{owned: true}
		if _, ok := h.isObsolete(c.r, entry, c.key); ok {
			t.Errorf("%s: deleted before there is a copy", c.name)
		}
	}
}

// Another node, and an earlier run of this one, have left something in KV.
func TestWhatIsTakenOver(t *testing.T) {
	gone := map[string]bool{}
	kv, y := newMemory("kv", 0), fullToy()
	cfg := toyConfig(y, kv, newMemory("redis", 0), nil)
	cfg.Current = func(node string, _ uint64) bool { return !gone[node] }
	owned := true
	y.owns = func(int) bool { return owned }
	h := mustNew(t, cfg)
	b := stored(t, kv, segment.Segment{Name: "00", Node: "b", Writer: 1, Sequence: 3}, `{"b":1}`).Key
	a := stored(t, kv, segment.Segment{Name: "01", Node: "a", Writer: 7, Sequence: 3}, `{"a":1}`).Key
	reads := func() (keys []string) {
		t.Helper()
		listed, err := kv.List(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		h.readChanges()
		left := h.leftBehind(primary, listed, time.Now())
		for _, e := range h.planReading(primary, listed, func(e persist.Entry) bool { return left[e.Key] }).keys {
			keys = append(keys, e.Key)
		}
		return slices.Sorted(slices.Values(keys))
	}
	if got := reads(); !slices.Equal(got, []string{a}) {
		t.Errorf("while b is there, it reads %v", got)
	}
	gone["b"] = true
	if got, want := reads(), slices.Sorted(slices.Values([]string{a, b})); !slices.Equal(got, want) {
		t.Errorf("when b is gone, it reads %v", got)
	}
	gone["b"] = false
	if len(reads()) != 1 || !h.targets[primary].foreign[b].gone.IsZero() {
		t.Error("b is back, and counts as gone")
	}
	gone["b"], owned = true, false
	if got := reads(); len(got) != 0 {
		t.Errorf("of segments that it does not own, it reads %v", got)
	}
	owned = true
	if !h.reconcile(t.Context()) || y.get(0, "b") != 1 || y.get(1, "a") != 1 {
		t.Error("nothing was taken over")
	}
	if h.reconcile(t.Context()) {
		t.Error("it was taken over twice")
	}
	if err := h.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.reconcile(t.Context())
	if len(kv.values()) != toySegments {
		t.Errorf("%d values are left, want one for each segment", len(kv.values()))
	}
	h.reconcile(t.Context())
	if len(h.targets[primary].foreign) != 0 {
		t.Errorf("it remembers keys that are gone: %v", h.targets[primary].foreign)
	}
}

// The next save writes a segment again if another writer's value was merged into the State after
// the segment was last stored.
func TestTakeOver(t *testing.T) {
	now := time.Now()
	joined := foreignKey{version: 5, joinedAt: 10, gone: now}
	for name, c := range map[string]struct {
		change func(*foreignKey)
		node   string
		owned  bool
		want   bool
	}{
		"joined later":        {func(*foreignKey) {}, "b", true, true},
		"joined before":       {func(f *foreignKey) { f.joinedAt = 9 }, "b", true, false},
		"not read yet":        {func(f *foreignKey) { f.version = 0 }, "b", true, false},
		"unusable":            {func(f *foreignKey) { f.unusable = true }, "b", true, false},
		"may write":           {func(f *foreignKey) { f.gone = time.Time{} }, "b", true, false},
		"its own":             {func(*foreignKey) {}, "a", true, false},
		"of somebody else's":  {func(*foreignKey) {}, "b", false, false},
		"one that is unknown": {nil, "b", true, false},
	} {
		h := mustNew(t, toyConfig(newToy(toySegments), newMemory("kv", 0), nil, newMemory("disk", 0)))
		key := segment.Key{Prefix: "rating_bucket", Segment: "00", Node: c.node, Writer: 1}.String()
		for _, r := range []role{primary, disk} {
			h.segments[0] = segmentState{owned: c.owned, copies: [roles]storedCopy{primary: {first: 10, last: 10}, disk: {first: 10, last: 10}}}
			if c.change != nil {
				f := joined
				c.change(&f)
				h.targets[r].foreign[key] = &f
			}
			want := c.want || r == disk && name == "of somebody else's" // only this node uses the disk, so ownership does not matter there
			if got := h.takeOver(r, []persist.Entry{{Key: key, Version: 5}}); got != want || h.segments[0].rewrite[r] != want {
				t.Errorf("%s in %d: %v", name, r, got)
			}
		}
	}
}

// If a listing shows a newer value of this process in the fallback store, a Put that got no answer
// has succeeded after all. The segment must then be written to the primary store.
func TestAnOwnValueInFallbackIsPending(t *testing.T) {
	h := mustNew(t, toyConfig(newToy(toySegments), newMemory("kv", 0), newMemory("redis", 0), nil))
	listed := []persist.Entry{{Key: "rating_bucket:00:a:0000000000000001", Version: 9}}
	h.leftBehind(primary, listed, time.Now())
	if h.segments[0].isPending() {
		t.Error("what is in primary waits for it")
	}
	h.leftBehind(fallback, listed, time.Now())
	if !h.segments[0].isPending() {
		t.Error("what is in fallback does not")
	}
}

// A failed primary is not called during its backoff, even by Snapshot, because fallback accepts the
// data.
func TestASnapshotLeavesAFailingPrimaryAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", time.Minute), newMemory("redis", 0), fullToy()
		y.owns = func(i int) bool { return i > 0 }
		h := mustNew(t, toyConfig(y, kv, redis, nil))
		kv.failing(persist.Failed)
		for i := range 3 {
			y.raise(1, "x", 100+i)
			if err := h.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		h.reconcile(t.Context())
		if kv.count("put") != 1 || kv.count("list") != 0 || redis.count("put") != 3 {
			t.Errorf("%d puts to kv and %d to redis, want 1 and 3; kv was listed %d times", kv.count("put"), redis.count("put"), kv.count("list"))
		}
		if n := len(redis.values()); n != toySegments-1 {
			t.Errorf("%d segments are stored, want those that the node owns", n)
		}
	})
}

func TestReconcilesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv := newMemory("kv", 0)
		h := mustNew(t, toyConfig(fullToy(), kv, nil, nil))
		h.reconcile(t.Context())
		first := h.Stats()
		stored(t, kv, segment.Segment{Name: "00", Node: "a", Writer: 7, Sequence: 3}, `{"a":1}`) // to be taken over
		for i, broken := range []string{"list", "get"} {
			time.Sleep(time.Second)
			kv.setFault(func(op string, _ int) fault {
				if op == broken {
					return fault{err: kv.down(persist.Failed)}
				}
				return fault{}
			})
			h.reconcile(t.Context())
			then := h.Stats()
			firstSucceeded := first.Reconciles["ok"] == 1 && !first.LastReconcile.IsZero()
			noSuccessSince := then.LastReconcile == first.LastReconcile && then.Reconciles["ok"] == 1
			if !firstSucceeded || !noSuccessSince || then.Reconciles["failed"] != uint64(i+1) {
				t.Errorf("%+v\n%s fails: %+v", first, broken, then)
			}
		}
	})
}

// A segment that has become empty is overwritten with an empty value. A segment that was always
// empty is not stored at all.
func TestASegmentThatHasBecomeEmptyIsStoredSo(t *testing.T) {
	kv, l := newMemory("kv", 0), &large{toy: newToy(toySegments), count: 1, size: 10}
	cfg := toyConfig(l.toy, kv, nil, nil)
	cfg.State = l
	h := mustNew(t, cfg)
	for i, payloads := range []int{1, 0} {
		l.raise(0, "x", i+1)
		l.count = payloads
		if payloads == 0 {
			l.raise(1, "x", 1)
		}
		if err := h.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		values := kv.values()
		for _, v := range values {
			if s, err := segment.Decode(v.Data); err != nil || len(values) != 1 || len(s.Payload) != 10*payloads {
				t.Errorf("%d values, of %d bytes: %v", len(values), len(s.Payload), err)
			}
		}
	}
}

// A segment that is rewritten in every save never has a newest copy that is older than the lag. An
// earlier copy is enough.
func TestObsoleteValuesAreDeletedWhileTheirSegmentKeepsChanging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, y := newMemory("kv", 60*time.Second), newMemory("redis", 0), newToy(toySegments)
		stored(t, kv, segment.Segment{Name: "00", Node: "a", Writer: 7, Sequence: 3}, `{"a":1}`)
		h := mustNew(t, toyConfig(y, kv, redis, nil))
		kv.failing(persist.Failed)
		defer run(t, h)()
		for second := range 600 {
			if second == 30 {
				kv.setFault(nil)
			}
			y.raise(0, "x", 1+second)
			time.Sleep(time.Second)
		}
		if len(kv.values()) != 1 || len(redis.values()) != 0 || redis.count("put") == 0 || contentOf(kv)["0/a"] != 1 {
			t.Errorf("kv has %d values with %v, and redis %d", len(kv.values()), contentOf(kv), len(redis.values()))
		}
	})
}
