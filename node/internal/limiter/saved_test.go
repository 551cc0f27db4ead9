package limiter

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/seeds"
)

const maxBatch = 1 << 20 // of what a store takes

// stored is what Save emits, by segment.
type stored map[int][][]byte

func packAll(t testing.TB, b *Buckets, which ...int) stored {
	t.Helper()
	if len(which) == 0 {
		for i := range Segments {
			which = append(which, i)
		}
	}
	out := stored{}
	err := b.Save(t.Context(), which, maxBatch, func(segment int, batch []byte) error {
		out[segment] = append(out[segment], slices.Clone(batch))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func joinAll(t testing.TB, b *Buckets, s stored, clock crdt.Readings, at time.Time) {
	t.Helper()
	for _, batches := range s {
		for _, batch := range batches {
			if err := b.Load(batch, at, clock); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func clockOf(n *Limiter) crdt.Readings { return n.refill.Readings() }

// A bucket's segment is part of what is stored: it is the same in every process and release.
func TestASegmentIsAKeysForGood(t *testing.T) {
	l := quietNode(t, 100, "10", 10).Find("bench")
	for key, want := range map[string]int{"": 57, "alice": 16, "bob": 23, "10.0.0.1": 19} {
		if got := l.Segment(key); got != want {
			t.Errorf("%q is in segment %d, was in %d", key, got, want)
		}
	}
	var in [Segments]int
	for i := range 64_000 {
		in[l.Segment(fmt.Sprint("key-", i))]++
	}
	if low, high := slices.Min(in[:]), slices.Max(in[:]); low < 800 || high > 1200 {
		t.Errorf("of 64,000 keys %d to %d in a segment", low, high)
	}
}

// Every change has a number by the time it can be asked for, whether gossip has drained it or
// not, and whichever node made it. What did not change keeps its number.
func TestEveryChangeHasANumber(t *testing.T) {
	n, peer := quietNode(t, 100, "10", 1000), quietNode(t, 100, "10", 1000)
	g, rep := n.Buckets(), n.Buckets()
	g.Changed()
	changed := func(what string, keys ...string) {
		t.Helper()
		set, want := g.Changed(), map[int]bool{}
		for _, k := range keys {
			want[n.Find("bench").Segment(k)] = true
		}
		for i := range Segments {
			if set>>i&1 == 1 != want[i] {
				t.Errorf("%s: segment %d has changed is %v, want %v", what, i, !want[i], want[i])
			}
		}
	}
	changed("nothing")
	n.Take("bench", "alice", 1)
	changed("a take", "alice")
	rep.Drain(nil, false)
	g.Changed() // it may be there a second time
	n.Take("bench", "bob", 1)
	n.Credit("bench", "alice", 1)
	rep.Drain(nil, false)
	changed("a take and a credit that were drained", "alice", "bob")
	n.Take("bench", "alice", 101)
	n.Look("bench", "nobody")
	changed("a refusal and a look")
	n.Begin()
	peer.Take("bench", "carol", 1)
	payload, _ := peer.Buckets().Pack(nil, peer.Buckets().Drain(nil, false), 1<<16)
	learn(t, rep, payload)
	changed("a peer's take", "carol")
	learn(t, rep, payload)
	changed("the same again")
}

// What one node packs another joins to the same buckets; a second time changes nothing.
func TestWhatIsPackedIsJoined(t *testing.T) {
	a, b := quietNode(t, 1000, "10", 10_000), quietNode(t, 1000, "10", 10_000)
	r := rand.New(rand.NewPCG(1, 1))
	for i := range 3000 {
		a.refill.Shown[crdt.Quorum].Add(int64(time.Millisecond))
		a.Take("bench", fmt.Sprint("key-", i%500), int64(1+r.IntN(20)))
		if r.IntN(10) == 0 {
			a.Credit("bench", fmt.Sprint("key-", r.IntN(500)), 1)
		}
	}
	a.refill.Inherit(a.refill.Readings(), time.Time{})
	from, to := a.Buckets(), b.Buckets()
	all := packAll(t, from)
	if len(all) < 60 {
		t.Fatalf("500 buckets in %d segments", len(all))
	}
	joinAll(t, to, all, clockOf(a), time.Now())
	b.refill.Shown[crdt.Quorum].Store(a.refill.Shown[crdt.Quorum].Load())
	for i := range 500 {
		key := fmt.Sprint("key-", i)
		x, _ := a.Look("bench", key)
		y, _ := b.Look("bench", key)
		if x.Level != y.Level || !slices.Equal(x.Slots, y.Slots) {
			t.Fatalf("%s: stored %+v, restored %+v", key, x, y)
		}
	}
	if ids := b.Buckets().Drain(nil, false); len(ids) < 500 {
		t.Errorf("%d of 500 restored buckets are told to peers", len(ids))
	}
	to.Changed()
	joinAll(t, to, all, clockOf(a), time.Now())
	if to.Changed() != 0 {
		t.Error("joined twice, it has changed twice")
	}
}

// A bucket is stored as long as the eviction rule keeps it: also when it is full.
func TestOnlyAbsentBucketsAreNotStored(t *testing.T) {
	n := quietNode(t, 100, "10", 1000)
	g := n.Buckets()
	n.Take("bench", "alice", 10)
	count := func() int {
		fresh := quietNode(t, 100, "10", 1000)
		joinAll(t, fresh.Buckets(), packAll(t, g), clockOf(n), time.Now())
		return int(fresh.Find("bench").Held.Load())
	}
	for _, c := range []struct {
		passed time.Duration
		want   int
	}{{0, 1}, {time.Minute, 1}, {10 * time.Minute, 0}} {
		n.refill.Shown[crdt.Quorum].Add(int64(c.passed))
		if got := count(); got != c.want {
			t.Errorf("%v later %d buckets are stored, want %d", c.passed, got, c.want)
		}
	}
}

// No payload is larger than a store takes, and none of many pieces is lost.
func TestALargeSegmentComesInPieces(t *testing.T) {
	seeds.SkipSlow(t)
	a, b := quietNode(t, 1000, "10", 100_000), quietNode(t, 1000, "10", 100_000)
	l := a.Find("bench")
	var keys []string
	for i := 0; len(keys) < 14_000; i++ {
		if key := fmt.Sprintf("%s-%d", strings.Repeat("k", 220), i); l.Segment(key) == 7 {
			keys = append(keys, key)
			a.Take("bench", key, 1)
		}
	}
	from, to := a.Buckets(), b.Buckets()
	all := packAll(t, from, 7)
	if len(all) != 1 || len(all[7]) < 2 {
		t.Fatalf("%d pieces", len(all[7]))
	}
	for _, p := range all[7] {
		if len(p) > maxBatch {
			t.Errorf("a piece of %d bytes", len(p))
		}
	}
	joinAll(t, to, all, clockOf(a), time.Now())
	if got := b.Find("bench").Held.Load(); got != int64(len(keys)) {
		t.Errorf("%d of %d buckets arrived", got, len(keys))
	}
}

// A mark may lie beyond this node's clock, if the segment's own clock explains it: so before
// anything is known, and so behind a cut.
func TestAMarkIsJudgedByItsSegmentsClock(t *testing.T) {
	a, b := quietNode(t, 100, "10", 10), quietNode(t, 100, "10", 10)
	b.Begin()
	a.refill.Inherit(crdt.Readings{crdt.Instant(100 * time.Hour), 0, 0}, time.Time{})
	a.refill.Shown[crdt.Quorum].Store(int64(100 * time.Hour))
	a.Take("bench", "alice", 10)
	from, to := a.Buckets(), b.Buckets()
	all := packAll(t, from)
	joinAll(t, to, all, crdt.Readings{}, time.Now())
	if n := b.Stats().Impossible; n != 1 {
		t.Errorf("100 h beyond any clock: %d refused", n)
	}
	joinAll(t, to, all, clockOf(a), time.Now())
	if look, _ := b.Look("bench", "alice"); len(look.Slots) != 1 {
		t.Errorf("explained by its clock: %+v", look)
	}
}

// Packing and joining beside takes: the race detector is one judge, the sum of the slots the other.
func TestPackAndJoinBesideTakes(t *testing.T) {
	n := quietNode(t, 1_000_000, "1", 10_000)
	n.Begin()
	g := n.Buckets()
	done := make(chan struct{})
	var takers sync.WaitGroup
	for w := range 2 {
		takers.Go(func() {
			r := rand.New(rand.NewPCG(uint64(w), 1))
			for range 50_000 {
				n.Take("bench", fmt.Sprint("key-", r.IntN(2000)), 1)
			}
		})
	}
	go func() { takers.Wait(); close(done) }()
	var last stored
	for running := true; running; {
		select {
		case <-done:
			running = false
		default:
		}
		g.Changed()
		last = packAll(t, g)
		joinAll(t, g, last, clockOf(n), time.Now())
	}
	fresh := quietNode(t, 1_000_000, "1", 10_000)
	joinAll(t, fresh.Buckets(), last, clockOf(n), time.Now())
	taken := crdt.Milli(0)
	for i := range 2000 {
		b, _ := fresh.Look("bench", fmt.Sprint("key-", i))
		for _, s := range b.Slots {
			taken += s.Taken
		}
	}
	if taken != 100_000*crdt.Token {
		t.Errorf("100,000 tokens were taken, %v are stored", taken)
	}
}

func TestAPackEndsWithItsContext(t *testing.T) {
	n := quietNode(t, 100, "10", 1000)
	n.Take("bench", "alice", 1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := n.Buckets().Save(ctx, []int{1, 2, 3}, maxBatch, func(int, []byte) error { return nil }); err == nil {
		t.Error("it went on")
	}
}

// Loading never forgives, so what a reload has forgiven must be in the next snapshot.
func TestReloadMarksForgivenBucketsChanged(t *testing.T) {
	n := quietNode(t, 100, "10", 1000)
	buckets, def := n.Buckets(), n.Find("bench").Definition
	n.Take("bench", "alice", 100)
	buckets.Drain(nil, false)
	buckets.Changed()
	def.Capacity = 10 * crdt.Token
	redefine(t, n, 1, def)
	if got, want := buckets.Changed(), uint64(1)<<n.Find("bench").Segment("alice"); got != want {
		t.Errorf("changed segments are %b, want %b", got, want)
	}
}
