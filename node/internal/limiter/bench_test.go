package limiter

import (
	"fmt"
	"math/rand"
	"sync/atomic"
	"testing"

	"github.com/openclaw/edge/crdt"
)

// BenchmarkTake is the in-process take.
func BenchmarkTake(b *testing.B) {
	for _, keys := range []int{1, 10_000, 1_000_000} {
		n := quietNode(b, 1_000_000_000, "1000000", 2_000_000)
		names := benchKeys(keys)
		for _, k := range names {
			n.Take("bench", k, 1)
		}
		zipf := rand.NewZipf(rand.New(rand.NewSource(1)), 1.1, 1, uint64(keys-1)+1)
		order := make([]int, 1<<20)
		for i := range order {
			order[i] = int(zipf.Uint64()) % keys
		}
		b.Run(fmt.Sprintf("keys=%d/serial", keys), func(b *testing.B) {
			b.ReportAllocs()
			var d Decision
			for i := range b.N {
				n.TakeInto(&d, "bench", names[order[i&(1<<20-1)]], 1)
			}
		})
		b.Run(fmt.Sprintf("keys=%d/parallel", keys), func(b *testing.B) {
			b.ReportAllocs()
			var start atomic.Int64
			b.RunParallel(func(pb *testing.PB) {
				var d Decision
				for i := int(start.Add(500_000)); pb.Next(); i++ {
					n.TakeInto(&d, "bench", names[order[i&(1<<20-1)]], 1)
				}
			})
		})
	}
}

// A take of a known key allocates nothing, whatever the answer, also as the refill clock
// moves on.
func TestATakeAllocatesNothing(t *testing.T) {
	for rate, admits := range map[string]bool{"1000000": true, "1/d": false} {
		n := quietNode(t, 1000, rate, 100)
		n.Take("bench", "alice", 1000)
		n.Buckets().Drain(nil, false)
		got := testing.AllocsPerRun(1000, func() {
			if admits {
				n.refill.Shown[crdt.Quorum].Add(1000)
			}
			if d, err := n.Take("bench", "alice", 1); err != nil || d.Allowed != admits {
				t.Fatal(d, err)
			}
		})
		if got != 0 {
			t.Errorf("at a rate of %s: %v allocations", rate, got)
		}
	}
}

// BenchmarkTakeWithPlans is a take while a million customers have a plan, and while nobody has one.
func BenchmarkTakeWithPlans(b *testing.B) {
	for _, customers := range []int{0, 1_000_000} {
		n := withPlans(b)
		for i := range customers {
			n.give(b, "org", fmt.Sprint("o", i), "scale", "")
		}
		b.Run(fmt.Sprint("customers=", customers), func(b *testing.B) {
			b.ReportAllocs()
			for range b.N {
				n.Take("requests", "o7|ann", 1)
			}
		})
	}
}

// BenchmarkFirstTakeOfAWindow lets each of 100,000 keys take once in each window, in another order.
func BenchmarkFirstTakeOfAWindow(b *testing.B) {
	for _, w := range []crdt.Window{crdt.Minute, crdt.Day} {
		q, keys := newQuotas(b, crdt.Quorum), benchKeys(100_000)
		if err := q.Force([]crdt.Definition{{Name: "bench", Capacity: 100 * crdt.Token, Window: w, MaxBuckets: 1_000_000}}, 3); err != nil {
			b.Fatal(err)
		}
		b.Run(w.String(), func(b *testing.B) {
			b.ReportAllocs()
			for i := range b.N {
				if i%len(keys) == 0 {
					b.StopTimer()
					q.Buckets().Drain(nil, false)
					sweepAll(q.Limiter)
					q.pass(q.Find("bench").Period())
					rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
					b.StartTimer()
				}
				if d, _ := q.Take("bench", keys[i%len(keys)], 1); d.Level != 99*crdt.Token {
					b.Fatal(d)
				}
			}
		})
	}
}
