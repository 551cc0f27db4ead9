package limiter

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/seeds"
)

const hammered = "acme|ann" // the key whose bucket the function hammer leaves with one token

// rememberEvery is the number of denials after which a shard caches one.
const rememberEvery = 32

// hammer leaves one token in the bucket, and then asks for two until the shard caches the denial.
func hammer(t *testing.T, n *quotas) {
	t.Helper()
	wantTake(t, n, "requests", hammered, 59, 60, 1)
	first, err := n.Take("requests", hammered, 2)
	for range 5 * rememberEvery {
		if d, again := n.Take("requests", hammered, 2); d != first || fmt.Sprint(again) != fmt.Sprint(err) || d.Allowed {
			t.Fatalf("a repeated take answers %+v, %v, and the first one %+v, %v", d, again, first, err)
		}
	}
	if n.Find("requests").Repeated.Load() == 0 {
		t.Fatal("the refusal was not remembered")
	}
}

// A cached denial is not used once a change would allow the take.
func TestARefusalHoldsUntilSomethingChanges(t *testing.T) {
	for what, change := range map[string]func(n *quotas) (key string, cost int64){
		"a smaller amount": func(*quotas) (string, int64) { return hammered, 1 },
		"refill": func(n *quotas) (string, int64) {
			n.refill.Shown[crdt.Quorum].Add(int64(time.Second))
			return hammered, 2
		},
		"a credit":     func(n *quotas) (string, int64) { n.Credit("requests", hammered, 1); return hammered, 2 },
		"another plan": func(n *quotas) (string, int64) { n.give(t, "org", "acme", "scale", ""); return hammered, 2 },
		"another limit": func(n *quotas) (string, int64) {
			def := n.Find("requests").Definition
			def.Capacity *= 2
			if err := n.Force([]crdt.Definition{def}, 9); err != nil {
				t.Error(err)
			}
			return hammered, 2
		},
		"another key": func(n *quotas) (string, int64) {
			for i := 0; ; i++ {
				if key := fmt.Sprint("acme|", i); sameShard(n.Limiter, key, hammered) {
					return key, 2
				}
			}
		},
	} {
		t.Run(what, func(t *testing.T) {
			n := withPlans(t)
			hammer(t, n)
			key, cost := change(n)
			if d, err := n.Take("requests", key, cost); err != nil || !d.Allowed {
				t.Errorf("%d tokens for %s are still refused: %+v, %v", cost, key, d, err)
			}
			again, _ := n.Take("requests", hammered, 60)
			if b, err := n.Look("requests", hammered); err != nil || again.Level != b.Level {
				t.Errorf("the next answer says that %d are left, and there are %d (%v)", again.Level, b.Level, err)
			}
		})
	}
}

// A denied take for a new key may evict another key's bucket. The cached denial of the evicted
// bucket must be dropped with it.
func TestARefusalEndsWhenItsBucketIsEvicted(t *testing.T) {
	n := quietNode(t, 60, "1/d", 1)
	n.Take("bench", "alice", 1)
	for range 5 * rememberEvery {
		n.Take("bench", "alice", 60)
	}
	other := "0"
	for i := 0; !sameShard(n, other, "alice"); i++ {
		other = fmt.Sprint(i)
	}
	n.Draw([]Ask{ask(n, "bench", other, 61)}) // a cost above the capacity, which /v1/check and CL.THROTTLE can request
	got, err := n.Take("bench", "alice", 60)
	b, _ := n.Look("bench", "alice")
	if err != nil || !got.Allowed {
		t.Errorf("refused with %d left, and the bucket has %d (%v)", got.Level/crdt.Token, b.Level/crdt.Token, err)
	}
}

// A denial under the old plan must not be cached as a denial under the new plan. In each round, the
// plan changes during a take whose denial will be cached.
func TestARefusalDoesNotOutliveAPlan(t *testing.T) {
	seeds.SkipSlow(t)
	n := withPlans(t)
	n.Charge("requests", hammered, 60)
	for i := range 10_000 {
		n.give(t, "org", "acme", "", "")
		n.store.Tallies(n.InForce()) // clears the cached denial, and restarts the count of denials
		for range rememberEvery - 1 {
			n.Take("requests", hammered, 2)
		}
		var g sync.WaitGroup
		g.Go(func() { n.Take("requests", hammered, 2) })
		for range i % 1000 { // vary the delay, so that the change hits every phase of the take
			_ = n.CaughtUp()
		}
		n.give(t, "org", "acme", "scale", "")
		g.Wait()
		if d, err := n.Take("requests", hammered, 2); err != nil || !d.Allowed {
			b, _ := n.Look("requests", hammered)
			t.Fatalf("round %d: refused with %d of %d left, and the bucket has %d of %d (%v)", i, d.Level/crdt.Token, d.Limit.Capacity/crdt.Token,
				b.Level/crdt.Token, b.Limit.Capacity/crdt.Token, err)
		}
	}
}

// A denial that depends on more than the bucket is not cached, so repeated takes get the same full
// answer as the first.
func TestSomeRefusalsAreNotRemembered(t *testing.T) {
	for what, change := range map[string]func(n *quotas){
		"a blocked customer": func(n *quotas) { n.give(t, "org", "acme", "", "unpaid") },
		"another plan":       func(n *quotas) { n.give(t, "org", "acme", "scale", "") },
		"shadow mode": func(n *quotas) {
			def := n.Find("requests").Definition
			def.Shadow = true
			if err := n.Force([]crdt.Definition{def}, 9); err != nil {
				t.Error(err)
			}
		},
	} {
		n := withPlans(t)
		change(n)
		n.Charge("requests", hammered, 1000)
		first, err := n.Take("requests", hammered, 1)
		for range 5 * rememberEvery {
			if d, again := n.Take("requests", hammered, 1); d != first || fmt.Sprint(again) != fmt.Sprint(err) {
				t.Fatalf("%s: a repeated take answers %+v, %v, and the first one %+v, %v", what, d, again, first, err)
			}
		}
	}
}

// Every decision is counted exactly once, including cached denials that several cores return
// concurrently.
func TestRepeatedRefusalsAreCounted(t *testing.T) {
	n := quietNode(t, 100, "1/d", 10)
	callers := 4
	each := 5000
	var allowed atomic.Uint64
	var g sync.WaitGroup
	for i := range callers {
		g.Go(func() {
			for j := range each {
				if i == 0 && j%100 == 0 {
					n.Credit("bench", "alice", 1)
				}
				if d, err := n.Take("bench", "alice", 1); err == nil && d.Allowed {
					allowed.Add(1)
				}
			}
		})
	}
	g.Wait()
	repeated := n.Find("bench").Repeated.Load()
	got := n.Stats().Limits[0]
	if got.Allowed != allowed.Load() || got.Allowed+got.Rejected != uint64(callers*each) || repeated == 0 {
		t.Errorf("%d allowed and %d rejected, %d of them repeated; want %d and %d", got.Allowed, got.Rejected, repeated, allowed.Load(), uint64(callers*each)-allowed.Load())
	}
}
