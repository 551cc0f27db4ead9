package limiter

import (
	"fmt"
	"math"
	"math/rand"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// groupOf has limits a, b, c… of these capacities, which hardly refill, in the group api.
func groupOf(t testing.TB, change func(*crdt.Definition), capacities ...int64) *Limiter {
	n := quietNode(t, 1000, "1/d", 2_000_000)
	var defs []crdt.Definition
	for i, c := range capacities {
		d := n.InForce().Set.Limits[0]
		d.Name, d.Capacity, d.Groups = string(rune('a'+i)), crdt.Milli(c)*crdt.Token, []string{"api"}
		if change != nil {
			change(&d)
		}
		defs = append(defs, d)
	}
	if err := n.Force(defs, 2); err != nil {
		t.Fatal(err)
	}
	return n
}

func ask(n *Limiter, limit, key string, cost int64) Ask {
	return Ask{Key: key, Decision: Decision{Limit: n.Find(limit), Cost: cost}}
}

func askAll(n *Limiter, name, key string, cost int64) (asks []Ask) {
	for _, l := range n.Named(name) {
		asks = append(asks, ask(n, l.Name, key, cost))
	}
	return asks
}

// tell is what is left of each limit, with a bang at those that refuse.
func tell(asks []Ask) string {
	var all []string
	for i := range asks {
		bang := ""
		if !asks[i].Allowed {
			bang = "!"
		}
		all = append(all, fmt.Sprint(asks[i].Limit.Name, asks[i].Level.Whole(), bang))
	}
	return strings.Join(all, " ")
}

// Either all limits of a group take, or none does, and then nobody hears of it.
func TestAGroupTakesAllOrNothing(t *testing.T) {
	n := groupOf(t, func(d *crdt.Definition) { d.Shadow = d.Name == "d" }, 5, 3, 9, 1)
	b := n.Buckets()
	b.Drain(nil, false)
	for i, want := range []string{"a4 b2 c8 d0", "a3 b1 c7 d0", "a2 b0 c6 d0", "a2 b0! c6 d0"} {
		asks := askAll(n, "api", "alice", 1)
		ok, news := n.Draw(asks), len(b.Drain(nil, false))
		if got := tell(asks); got != want || ok != (i < 3) || ok != (news > 0) {
			t.Errorf("take %d: %v %s, want %s; %d buckets have news", i, ok, got, want, news)
		}
		if speaks := Tightest(asks); speaks.Limit.Name != "b" {
			t.Errorf("take %d: %s speaks", i, speaks.Limit.Name)
		}
	}
	asks := askAll(n, "api", "bob", 0) // to ask takes nothing
	if ok, news := n.Draw(asks), len(b.Drain(nil, false)); !ok || tell(asks) != "a5 b3 c9 d1" || news > 0 {
		t.Errorf("asked: %v %s, %d buckets have news", ok, tell(asks), news)
	}
	for _, l := range n.Stats().Limits {
		got := fmt.Sprint(l.Allowed, l.Rejected, l.Shadow)
		if want := map[string]string{"a": "3 0 0", "b": "3 1 0", "c": "3 0 0", "d": "1 0 3"}[l.Name]; got != want {
			t.Errorf("%s: %s allowed, refused, and refused in shadow mode; want %s", l.Name, got, want)
		}
	}
}

// Random groups on many cores: what is missing from each bucket is what was allowed.
func TestGroupsAtOnce(t *testing.T) {
	n := groupOf(t, nil, 300, 200, 100, 50)
	var taken [4]atomic.Int64
	var wg sync.WaitGroup
	for seed := range 8 {
		wg.Go(func() {
			r := rand.New(rand.NewSource(int64(seed)))
			for range 500 {
				var asks []Ask
				for i := range taken {
					if r.Intn(2) == 0 {
						asks = append(asks, ask(n, string(rune('a'+i)), "alice", 1+int64(r.Intn(3))))
					}
				}
				if n.Draw(asks) {
					for _, a := range asks {
						taken[a.Limit.Name[0]-'a'].Add(a.Cost)
					}
				}
			}
		})
	}
	wg.Wait()
	for i := range taken {
		b, err := n.Look(string(rune('a'+i)), "alice")
		if want := b.Limit.Capacity - crdt.Milli(taken[i].Load())*crdt.Token; err != nil || b.Level != want || b.Level < 0 {
			t.Errorf("%s has %d, want %d, %v", b.Limit.Name, b.Level, want, err)
		}
	}
}

// While refill has stopped, backup buckets serve groups as they serve single limits, and get back what another limit refuses.
func TestAGroupFromBackupBuckets(t *testing.T) {
	n := groupOf(t, func(d *crdt.Definition) {
		if d.Name == "a" {
			d.Backup = &crdt.Backup{Capacity: 2 * crdt.Token, Rate: d.Rate}
		}
	}, 1, 3)
	n.refill.State.Store(&refill.Authority{Speeds: [crdt.Policies]float64{1, 1, 1}})
	n.SetFailover(true)
	for i, want := range []string{"a0 b2", "a1 b1", "a0 b0", "a0! b0!"} {
		asks := askAll(n, "api", "alice", 1)
		if n.Draw(asks); tell(asks) != want {
			t.Errorf("take %d: %s, want %s", i, tell(asks), want)
		}
	}
	asks := []Ask{ask(n, "a", "bob", 1), ask(n, "a", "bob", 2), ask(n, "b", "alice", 1)}
	if n.Draw(asks) || n.Find("a").Backup.Capacity != 2*crdt.Token {
		t.Errorf("%s", tell(asks))
	}
	if one := []Ask{ask(n, "a", "bob", 1)}; !n.Draw(one) || one[0].Backup {
		t.Errorf("what was undone is missing: %+v", one)
	}
	if two := []Ask{ask(n, "a", "bob", 2)}; !n.Draw(two) || !two[0].Backup {
		t.Errorf("what was undone is missing from the backup bucket: %+v", two)
	}
}

func TestAGroupAllocatesNothing(t *testing.T) {
	n := groupOf(t, nil, 1_000_000, 1_000_000, 1_000_000)
	asks := askAll(n, "api", "alice", 1)
	n.Draw(asks)
	if got := testing.AllocsPerRun(1000, func() { n.Draw(asks) }); got != 0 {
		t.Errorf("%v allocations", got)
	}
}

// BenchmarkTakeTogether has a take of one limit beside it, to compare with.
func BenchmarkTakeTogether(b *testing.B) {
	n := groupOf(b, nil, 1e9, 1e9, 1e9, 1e9, 1e9)
	group := func(name string, keys ...string) {
		b.Run(name, func(b *testing.B) {
			asks := make([]Ask, len(keys))
			b.ReportAllocs()
			for range b.N {
				for i, l := range n.Named("api")[:len(keys)] {
					asks[i] = Ask{Key: keys[i], Decision: Decision{Limit: l, Cost: 1}}
				}
				n.Draw(asks)
			}
		})
	}
	group("limits=1", "alice")
	group("limits=3", "alice", "alice", "alice")
	group("limits=3/keys=3", "acme", "acme/sales", "acme/sales/alice")
	b.Run("take", func(b *testing.B) {
		for range b.N {
			n.Take("a", "alice", 1)
		}
	})
}

// In thousandths, such costs would be 1, 0 or less than 0 tokens.
func TestNoCostIsSoLargeThatItIsSmall(t *testing.T) {
	n := groupOf(t, nil, 5, 5)
	n.Take("b", "dry", 5)
	for _, cost := range []int64{math.MaxInt64, 1<<61 + 1, 1 << 61, 1<<60 + 1} {
		asks := []Ask{ask(n, "a", "alice", cost), ask(n, "b", "dry", 1)}
		if _, err := n.Take("a", "alice", cost); err == nil {
			t.Errorf("a cost of %d passes as possible", cost)
		}
		if n.Draw(asks); asks[0].Allowed {
			t.Errorf("a cost of %d is allowed", cost)
		}
		if b, _ := n.Look("a", "alice"); b.Level != 5000 || len(b.Slots) != 0 {
			t.Errorf("after a cost of %d, refused: %d left, %v", cost, b.Level, b.Slots)
		}
	}
}

// Strangers fill a small limit, beside a large one. A user that comes then has a bucket of its own.
func TestAFullLimitBesideALargeOneHasRoomForUsers(t *testing.T) {
	n := groupOf(t, nil, 1e9, 5)
	n.Find("b").MaxBuckets = 5000
	for i := range 100_000 {
		n.Take("a", fmt.Sprint("customer-", i), 1)
	}
	for i := range 10_000 {
		n.Take("b", fmt.Sprint("invented-", i), 1)
	}
	shared := 0
	for i := range 100 {
		if d, err := n.Take("b", fmt.Sprint("user-", i), 1); err != nil || d.Shared {
			shared++
		}
	}
	if shared > 20 { // as the search does not get around the shard at once
		t.Errorf("%d of 100 users share a bucket with strangers", shared)
	}
}
