package protocol

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/openclaw/edge/crdt/wire/varint"
)

func entries(t *rapid.T, label string) []Entry {
	return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Entry {
		return Entry{Node: string(rune('a' + rapid.IntRange(0, 4).Draw(t, "node"))), Addr: "10.0.0.1:1",
			Writer: rapid.Uint64Range(1, 3).Draw(t, "writer"), Counter: rapid.Uint64Range(1, 4).Draw(t, "counter"),
			State: MemberState(rapid.IntRange(0, 2).Draw(t, "state"))}
	}), 0, 8).Draw(t, label)
}

func joined(sets ...[]Entry) roster {
	r := make(roster)
	for _, es := range sets {
		r.merge(es)
	}
	return r
}

func TestRosterMergeIsOrderIndependent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b, c := entries(t, "a"), entries(t, "b"), entries(t, "c")
		abc := joined(a, b, c)
		for _, other := range []roster{joined(c, b, a), joined(b, c, a, a), joined(abc.sorted(), b)} {
			if !maps.Equal(abc, other) {
				t.Fatalf("%v\n%v", abc, other)
			}
		}
		if changed, _ := abc.merge(b); changed {
			t.Fatal("joined twice, changed twice")
		}
	})
}

func TestRosterStaysBounded(t *testing.T) {
	r := make(roster)
	var es []Entry
	for i := range 3 * MaxRoster {
		es = append(es, Entry{Node: fmt.Sprintf("n%04d", i), Addr: "10.0.0.1:1", Writer: 1, Counter: uint64(i + 1),
			State: MemberState(i % 2)})
	}
	_, cut := r.merge(es)
	gone := 0
	for _, e := range r {
		if e.State != Joined {
			gone++
		}
	}
	if len(r) > MaxRoster || gone > maxRemoved || cut == 0 {
		t.Errorf("%d entries, %d gone, %d cut", len(r), gone, cut)
	}
}

// Acknowledgements never list a frame that did not arrive, whatever the order. Of the last frames, they list all that did.
func TestAcksListWhatArrived(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var r acks
		came, newest := map[uint64]bool{}, uint64(0)
		for range rapid.IntRange(1, 200).Draw(t, "frames") {
			seq := newest + rapid.Uint64Range(1, 4).Draw(t, "ahead")
			if rapid.Bool().Draw(t, "late") {
				seq = max(1, seq-min(seq, rapid.Uint64Range(0, 20).Draw(t, "behind")))
			}
			r.add(seq)
			came[seq], newest = true, max(newest, seq)
			if rapid.IntRange(0, 9).Draw(t, "refused") == 0 {
				r.remove(seq)
				came[seq] = false
			}
			for s := uint64(0); s <= newest+1; s++ {
				mustList := came[s] && s+maxMissing > newest && s >= r.floor
				if r.has(s) && !came[s] || !r.has(s) && mustList {
					t.Fatalf("frame %d came: %v, and %+v", s, came[s], r)
				}
			}
			wire := reader{varint.NewReader(appendAcks(nil, &r))}
			if got := wire.acks(); wire.Failed() || got.newest != r.newest || got.floor != r.floor || !slices.Equal(got.missing, r.missing) {
				t.Fatalf("%+v is read as %+v", r, got)
			}
		}
	})
}

func TestQueueKeepsTheFirstOfDuplicates(t *testing.T) {
	var q queue
	begin := time.Now()
	for i := range 100_000 {
		q.add([]uint32{uint32(i * i % 1000), uint32(1000 + i%10)}, begin.Add(time.Duration(-i)))
		if len(q.ids) > 10_000 {
			t.Fatalf("%d ids of %d items", len(q.ids), 1010)
		}
	}
	q.compact()
	ids, since := q.take(3)
	if !slices.Equal(ids, []uint32{0, 1000, 1}) || !since.Equal(begin.Add(-99_999)) {
		t.Errorf("%v, since %v", ids, since.Sub(begin))
	}
}

func TestRosterCounterDoesNotOverflow(t *testing.T) {
	r := roster{"a": {Counter: math.MaxUint64 - 1}}
	for range 2 {
		next := r.next()
		if next != math.MaxUint64 {
			t.Fatalf("next is %d", next)
		}
		r["a"] = Entry{Counter: next}
	}
}
