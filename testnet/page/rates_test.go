package page

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

// The reference counts the decisions themselves, while the page sees only counters that restart.
func TestARateIsWhatHappenedInItsWindow(t *testing.T) {
	seeds.Run(t, 20, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		own, other := counter{allowed, "eu-1", "api"}, counter{allowed, "us-1", "api"}
		var r rates
		var count uint64
		var happened []uint64 // in each second
		for second := range 100 {
			counts := map[counter]uint64{other: uint64(7 * second)}
			isUp := random.IntN(8) > 0
			if isUp {
				happened = append(happened, random.Uint64N(50))
				count += happened[second]
				counts[own] = count
			} else {
				happened, count = append(happened, 0), 0
			}
			r.add(time.Duration(second)*time.Second, counts)
			if second < 5 {
				continue
			}
			var sum uint64
			for _, n := range happened[second-4:] {
				sum += n
			}
			if !isUp {
				sum = 0
			}
			if got, all := r.decisions("eu-1", "").Allowed, r.decisions("", "api").Allowed; got != float64(sum)/5 || all != float64(sum+35)/5 {
				t.Fatalf("second %d: %v/s, and %v/s with the other node, after %v", second, got, all, happened)
			}
		}
	})
}
