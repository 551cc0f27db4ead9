package limiter

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
)

// A change is drained once: what was sent and not changed since is not sent again.
func TestAChangeIsDrainedOnce(t *testing.T) {
	n := quietNode(t, 100, "10", 1000)
	rep := n.Buckets()
	rep.Drain(nil, false) // the limits
	for range 3 {
		n.Take("bench", "alice", 1)
		n.Take("bench", "bob", 1)
	}
	first := rep.Drain(nil, false)
	if len(first) != 2 {
		t.Fatalf("%d items after six takes on two buckets, want 2", len(first))
	}
	if again := rep.Drain(nil, false); len(again) != 0 {
		t.Errorf("%d items drained again", len(again))
	}
	n.Take("bench", "bob", 1)
	if more := rep.Drain(nil, false); len(more) != 1 || !slices.Contains(first, more[0]) {
		t.Errorf("after one more take: %v, of %v", more, first)
	}
}

// Two nodes that met each other's takes at different readings hold different refill, as each
// was full in its own eyes for a while: the one that has more tells the other, and then it is quiet.
func TestTwoNodesThatMetLateBecomeEqual(t *testing.T) {
	a, b := quietNode(t, 100, "10", 10), quietNode(t, 100, "10", 10)
	a.Begin()
	b.Begin()
	toA, toB := a.Buckets(), b.Buckets()
	send := func(from, to *Buckets) (sent int) {
		ids := from.Drain(nil, false)
		payload, _ := from.Pack(nil, ids, 1<<16)
		if len(payload) == 0 {
			return 0
		}
		learn(t, to, payload)
		return len(ids)
	}
	at := func(n *Limiter, seconds float64) { n.refill.Shown[crdt.Quorum].Store(int64(seconds * 1e9)) }
	a.Take("bench", "alice", 10)
	b.Take("bench", "alice", 10)
	early := func(from *Buckets) []byte {
		payload, _ := from.Pack(nil, from.Drain(nil, false), 1<<16)
		return payload
	}
	ofA, ofB := early(toA), early(toB) // they cross
	at(a, 0.2)
	at(b, 1.5)
	learn(t, toA, ofB) // a learns of b's take at 0.2 s …
	learn(t, toB, ofA) // … b of a's at 1.5 s, and was full meanwhile
	at(a, 1.5)
	rounds := 0
	for send(toA, toB)+send(toB, toA) > 0 {
		if rounds++; rounds > 4 {
			t.Fatal("they never stop telling each other")
		}
	}
	x, _ := a.Look("bench", "alice")
	y, _ := b.Look("bench", "alice")
	if x.Level != y.Level {
		t.Errorf("levels %d and %d after all is told", x.Level, y.Level)
	}
}

// A new rate may reach a node before the bucket that was brought up to it.
func TestAnIdleCopyIsNotRefilledAtANewRate(t *testing.T) {
	a, b := quietNode(t, 100, "1/d", 10), quietNode(t, 100, "1/d", 10)
	a.Begin()
	b.Begin()
	a.Take("bench", "alice", 100)
	deliver(t, b, a, "alice")
	def := a.Find("bench").Definition
	def.Rate = mustRate(t, "1/m")
	b.following.Add(1) // it does not adopt its buckets
	for _, n := range []*Limiter{a, b} {
		n.refill.Shown[crdt.Quorum].Store(int64(10 * time.Minute))
		redefine(t, n, 2, def)
	}
	deliver(t, b, a, "alice")
	if d, _ := b.Take("bench", "alice", 1); d.Allowed {
		t.Errorf("ten minutes were refilled at the new rate: %+v", d)
	}
}
