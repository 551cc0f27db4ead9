package limiter

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
)

// without is a node whose file lacks the limit bench for now.
func without(t testing.TB, n *Limiter) (back func()) {
	def := n.Find("bench").Definition
	other := def
	other.Name = "other"
	if err := n.Replace([]crdt.Definition{other}, 2); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := n.Replace([]crdt.Definition{def, other}, 3); err != nil {
			t.Fatal(err)
		}
	}
}

func sweepAll(n *Limiter) {
	n.Begin() // a starting node sweeps nothing
	for i := range shards {
		n.sweep(i)
	}
}

// A limit is missing from the file until somebody mends it. What was used of it still counts.
func TestALimitThatIsMissingForAWhileKeepsItsCounts(t *testing.T) {
	n := quietNode(t, 100, "1/h", 1000)
	n.Take("bench", "alice", 30)
	back := without(t, n)
	sweepAll(n)
	back()
	wantLevel(t, n, "alice", 70)
}

// Nor does a restart without it lose them: they are loaded, stored again, and there when it is back.
func TestARestartWithoutALimitKeepsItsCounts(t *testing.T) {
	first, second, third := quietNode(t, 100, "1/h", 1000), quietNode(t, 100, "1/h", 1000), quietNode(t, 100, "1/h", 1000)
	first.Take("bench", "alice", 30)
	back := without(t, second)
	joinAll(t, second.Buckets(), packAll(t, first.Buckets()), clockOf(first), first.Now())
	joinAll(t, second.Buckets(), packAll(t, first.Buckets()), clockOf(first), first.Now())
	sweepAll(second)
	kept := packAll(t, second.Buckets())
	joinAll(t, third.Buckets(), kept, clockOf(second), second.Now())
	wantLevel(t, third, "alice", 70)
	back()
	wantLevel(t, second, "alice", 70)
}

// While a quota is removed, the stores may have a key's erased bucket and its later one. They must not meet.
func TestTheShelfDoesNotMergeAnErasedBucket(t *testing.T) {
	d := &crdt.Definition{Capacity: 100 * crdt.Token, Window: crdt.Day}
	bucket := func(cost crdt.Milli, at time.Duration) *asideBucket {
		a := &asideBucket{Bucket: crdt.NewBucket(crdt.Instant(at))}
		a.Charge(d, crdt.Instant(at), cost*crdt.Token, crdt.SlotID{Writer: crdt.Writer(at), Serial: 1})
		return a
	}
	erased, later := bucket(30, time.Minute), bucket(1, 3*time.Minute)
	later.NoteErasure(crdt.Instant(2 * time.Minute))
	for _, order := range [][2]*asideBucket{{erased, later}, {later, erased}} {
		if got := mergeAside(order[0], order[1]).Used(); got != crdt.Token {
			t.Errorf("%d millitokens are used, want 1 token", got)
		}
	}
}

func TestTheShelfIsBounded(t *testing.T) {
	s := shelf{quotas: maxAside - 1}
	add := func(key string, window uint32, must bool) bool {
		return s.add(&asideBucket{asideID: asideID{key: key, window: window}}, must)
	}
	if got := fmt.Sprint(add("a", 64, false), add("b", 64, false), add("a", 64, false), add("c", 64, true), add("d", 0, false)); got != "true false true true true" {
		t.Errorf("the last that fits, one more, a known one, one with a top-up and a token bucket: %s", got)
	}
}

func TestABucketKeepsItsSegmentAndItsNoteInTheStores(t *testing.T) {
	l := quietNode(t, 100, "1/h", 1000).Find("bench")
	for i := range 200 {
		if id := (asideID{limit: l.Name, key: fmt.Sprint(i)}); id.segment() != l.Segment(id.key) {
			t.Fatalf("%s: segment %d on the shelf, %d in the table", id.key, id.segment(), l.Segment(id.key))
		}
	}
	a := &asideBucket{asideID: asideID{limit: "l", key: "k", meaning: 7}, asideNote: asideNote{since: 1, until: 2, capacity: 3, keyNames: 5}}
	a.Raise(crdt.SlotID{Writer: 9, Serial: 3}, 0, 500)
	in := &crdt.Entry{Limit: "l", Key: []byte("k"), Bucket: a.stored()}
	if got := fmt.Sprint(in.Bucket.Slots()); got != "[{{9 3} 0 500} {{0 3} 1 1} {{0 4} 2 2} {{0 5} 3 3} {{0 6} 7 7} {{0 7} 5 5} {{0 10} 501 501}]" {
		t.Errorf("the stored slots are %s", got)
	}
	if got := readAside(in); !reflect.DeepEqual(got, a) || len(in.Bucket.Slots()) != 1 {
		t.Errorf("got %+v, and the slots %v", got, in.Bucket.Slots())
	}
	in.Bucket = a.stored()
	in.Bucket.Raise(crdt.SlotID{Writer: 8, Serial: 1}, 0, 1)
	if got := readAside(in); got.since != 0 {
		t.Errorf("the note still counts after an older node has taken from the bucket: %+v", got.asideNote)
	}
}
