//go:build unix

package rating

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/testnet/seeds"
)

// BenchmarkGrowth shows how the costs of ratings depend on the amount of data. It reports the
// process's CPU time for one operation, and the slowest of the takes that ran beside it. With
// OPENCLAW_LONG=1, it goes up to ten million votes, and needs a gigabyte and several minutes.
//
//	go test -run - -bench Growth -benchtime 1x ./node/internal/rating
func BenchmarkGrowth(b *testing.B) {
	sizes := []int{10_000, 100_000}
	if seeds.Long() {
		sizes = []int{100_000, 10_000_000}
	}
	for _, votes := range sizes {
		b.Run(fmt.Sprintf("votes=%d/subjects=1", votes), func(b *testing.B) {
			n, r := ratingNode(b), rand.New(rand.NewPCG(1, 1))
			measure(b, n, "vote", votes, func(int) { n.vote(b, "hit", strconv.Itoa(r.IntN(votes/10)), randomVote(r)) })
			measure(b, n, "remove", 1, func(int) { mustRemove(b, n, "hit") })
		})
		b.Run(fmt.Sprintf("votes=%d/subjects=%d", votes, votes/10), func(b *testing.B) { measureManySubjects(b, votes) })
	}
}

func randomVote(r *rand.Rand) int { return []int{1, 1, -1}[r.IntN(3)] }

func mustRemove(b *testing.B, n *node, prefix string) {
	if removed, err := n.RemoveRatings(prefix, true); removed == 0 || err != nil {
		b.Fatalf("%d removed, %v", removed, err)
	}
}

// measureManySubjects spreads votes over the subjects of ten periods. A few subjects get many
// votes, and the later a period, the fewer it has.
func measureManySubjects(b *testing.B, votes int) {
	n, r := ratingNode(b), rand.New(rand.NewPCG(1, 1))
	subjects := votes / 10
	name := func(i int) string { return "week-" + strconv.Itoa(10*i/subjects) + "/item-" + strconv.Itoa(i) }
	measure(b, n, "vote", votes, func(i int) {
		subject := i
		if i >= subjects {
			share := r.Float64()
			subject = int(share * share * share * float64(subjects))
		}
		n.vote(b, name(subject), strconv.Itoa(i%subjects), randomVote(r))
	})
	measure(b, n, "read", 100_000, func(int) { n.LookRating(name(r.IntN(subjects))) })
	for _, q := range []RankingQuery{{}, {Prefix: "week-9/"}, {Disliked: true}, {Prefix: "week-9/", Disliked: true}} {
		what := fmt.Sprintf("%.6s%s", q.Prefix, map[bool]string{true: "disliked", false: "best"}[q.Disliked])
		q.Top = 10
		measure(b, n, "first-"+what, 1000, func(int) { n.Ranking(q) })
		for range subjects / 200 { // to the middle of a period
			_, q.After, _ = n.Ranking(q)
		}
		if q.After == "" {
			b.Fatalf("%+v has ended early", q)
		}
		measure(b, n, "deep-"+what, 1000, func(int) { n.Ranking(q) })
	}
	measure(b, n, "rater", 1, func(int) {
		for range n.VotesOf("7", "") {
		}
	})
	measure(b, n, "remove", 1, func(int) { mustRemove(b, n, "week-3/") })
}

// measure calls do count times, while another goroutine takes a token every millisecond.
func measure(b *testing.B, n *node, what string, count int, do func(i int)) {
	var done atomic.Bool
	slowest := make(chan time.Duration)
	go func() {
		var longest time.Duration
		for ; !done.Load(); time.Sleep(time.Millisecond) {
			began := time.Now()
			n.TryTake(&limiter.Decision{Limit: n.InForce().Find("bench"), Cost: 1}, "payer")
			longest = max(longest, time.Since(began))
		}
		slowest <- longest
	}()
	before := cpuTime(b)
	for i := range count {
		do(i)
	}
	spent := cpuTime(b) - before
	done.Store(true)
	b.ReportMetric(spent.Seconds()*1e6/float64(count), what+"-µs")
	b.ReportMetric((<-slowest).Seconds()*1e6, what+"-slowest-take-µs")
	b.ReportMetric(0, "ns/op")
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
