package speed_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/sethvargo/go-limiter/memorystore"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
)

// BenchmarkRefusedTakes measures takes from empty buckets, as an abusive client causes them. Some
// keys are used far more often than others.
func BenchmarkRefusedTakes(b *testing.B) {
	for _, keys := range []int{1, 10_000, 1_000_000} {
		names := make([]string, keys)
		for i := range names {
			names[i] = fmt.Sprintf("key-%012d", i)
		}
		ours, theirs := takesOfANode(b, keys), takesOfGoLimiter(b, keys)
		for _, name := range names {
			ours(name)
			theirs(name)
		}
		order := make([]string, 1<<20)
		zipf := rand.NewZipf(rand.New(rand.NewSource(1)), 1.1, 1, uint64(keys))
		for i := range order {
			order[i] = names[int(zipf.Uint64())%keys]
		}
		for _, cores := range []int{1, 2} {
			b.Run(fmt.Sprintf("keys=%d/cores=%d", keys, cores), func(b *testing.B) {
				defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cores))
				byTurns(b, 21, func() float64 { return refuse(b, cores, order, ours) }, func() float64 { return refuse(b, cores, order, theirs) })
			})
		}
	}
}

func takesOfANode(b *testing.B, keys int) (take func(key string) bool) {
	c := config.Default()
	c.Logger = slog.New(slog.DiscardHandler)
	c.Limits = []crdt.Definition{{Name: "daily", Capacity: crdt.Token, Window: crdt.Day, MaxBuckets: uint32(keys + 1000)}}
	n, _, _ := nodetest.Start(b, c.Embedded(), node.New)
	return func(key string) bool { d, err := n.Take("daily", key, 1); return err == nil && d.Allowed }
}

func takesOfGoLimiter(b *testing.B, keys int) (take func(key string) bool) {
	store, err := memorystore.New(&memorystore.Config{Tokens: 1, Interval: 24 * time.Hour, SweepInterval: 24 * time.Hour, InitialAlloc: keys})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { store.Close(context.Background()) })
	return func(key string) bool {
		_, _, _, ok, err := store.Take(context.Background(), key)
		return err == nil && ok
	}
}

// refuse runs denied takes on the given number of goroutines, and returns the elapsed time in seconds.
func refuse(b *testing.B, cores int, order []string, take func(key string) bool) float64 {
	const each = 30_000
	began := time.Now()
	var g sync.WaitGroup
	for range cores {
		from := rand.Intn(len(order))
		g.Go(func() {
			for i := range each {
				if take(order[(from+i)%len(order)]) {
					b.Error("an empty bucket allowed a take")
					return
				}
			}
		})
	}
	g.Wait()
	return time.Since(began).Seconds()
}

// byTurns runs both measurements in each round, in alternating order, and reports the median of
// their ratios.
func byTurns(b *testing.B, rounds int, ours, theirs func() float64) {
	b.Helper()
	var ratios []float64
	for i := range rounds * b.N {
		var us, them float64
		if i%2 == 0 {
			us, them = ours(), theirs()
		} else {
			them, us = theirs(), ours()
		}
		ratios = append(ratios, us/them)
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "of-theirs")
	b.ReportMetric(0, "ns/op")
}
