package limiter

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

func sizedNode(t testing.TB) *Limiter {
	t.Helper()
	n := quietNode(t, 1, "1", 100)
	if err := n.Force([]crdt.Definition{{Name: "throttle", Capacity: 1000 * crdt.Token, MaxBuckets: 100, Settings: crdt.Settings{MaxRate: mustRate(t, "100")}}}, 2); err != nil {
		t.Fatal(err)
	}
	return n
}

func (n *Limiter) takeSized(t testing.TB, key string, capacity crdt.Milli, rate string, cost int64) Decision {
	t.Helper()
	l, err := n.Find("throttle").In(limit.Size{Capacity: capacity * crdt.Token, Rate: mustRate(t, rate)})
	if err != nil {
		t.Fatal(err)
	}
	asks := []Ask{{Key: l.SizedKey(key), Decision: Decision{Limit: l, Cost: cost}}}
	n.Draw(asks)
	return asks[0].Decision
}

// Calls that supply different capacities share one bucket and its usage. A different rate selects a
// different bucket.
func TestCallersSizeALimit(t *testing.T) {
	n := sizedNode(t)
	if d := n.takeSized(t, "t7", 100, "10", 60); !d.Allowed || d.Level != 40*crdt.Token {
		t.Errorf("%+v", d)
	}
	if d := n.takeSized(t, "t7", 50, "10", 1); d.Allowed || d.Level != -10*crdt.Token {
		t.Errorf("%+v", d)
	}
	if d := n.takeSized(t, "t7", 200, "600/m", 1); !d.Allowed || d.Level != 139*crdt.Token {
		t.Errorf("%+v", d)
	}
	if d := n.takeSized(t, "t7", 200, "11", 1); !d.Allowed || d.Level != 199*crdt.Token {
		t.Errorf("%+v", d)
	}
	n.refill.Shown[crdt.Quorum].Add(2e9)
	if d := n.takeSized(t, "t7", 100, "10", 1); d.Level != 58*crdt.Token {
		t.Errorf("two seconds later %+v", d)
	}
	long := strings.Repeat("x", crdt.MaxKey)
	n.takeSized(t, long, 100, "1/d", 60)
	if d := n.takeSized(t, long, 100, "1/d", 60); d.Allowed {
		t.Errorf("%+v", d)
	}
}

// The configured capacity and rate are the maximum that a caller may supply, and the default for a
// caller that supplies none.
func TestTheConfigBoundsWhatCallersBring(t *testing.T) {
	n := sizedNode(t)
	d, err := n.Take("throttle", "k", 1000)
	if err != nil {
		t.Fatal(err)
	}
	if !d.Allowed || d.Level != 0 {
		t.Errorf("%+v", d)
	}
	for _, size := range []limit.Size{
		{Capacity: 1001 * crdt.Token, Rate: mustRate(t, "1")}, {Rate: mustRate(t, "1")}, {Capacity: crdt.Token, Rate: mustRate(t, "101")}, {Capacity: crdt.Token},
	} {
		if _, err := n.Find("throttle").In(size); err == nil {
			t.Errorf("%+v was accepted", size)
		}
	}
}

// A peer refills the bucket of a caller-sized limit at the rate that is encoded in the bucket's key.
func TestAPeerKnowsTheRateOfABucket(t *testing.T) {
	a, b := sizedNode(t), sizedNode(t)
	a.takeSized(t, "t7", 100, "10", 60)
	items := a.Buckets()
	batch, _ := items.Pack(nil, items.Drain(nil, false), 1000)
	if learnt := learn(t, b.Buckets(), batch); len(learnt) != 1 {
		t.Fatal("nothing was learnt")
	}
	b.refill.Shown[crdt.Quorum].Add(2e9)
	if d := b.takeSized(t, "t7", 100, "10", 1); d.Level != 59*crdt.Token {
		t.Errorf("%+v", d)
	}
}
