package batch

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/openclaw/edge/persist"
)

// The batches contain every item once and in order, and respect the limits on items and bytes.
func TestSplit(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		items := make([]int, rng.IntN(50))
		for i := range items {
			items[i] = rng.IntN(120) // some are larger than a batch may be
		}
		var joined []int
		for _, batch := range Split(items, func(n int) int { return n }, 7, 100) {
			sum := 0
			for _, n := range batch {
				sum += n
			}
			if len(batch) == 0 || len(batch) > 7 || sum > 100 && len(batch) > 1 {
				t.Fatalf("%v has the batch %v", items, batch)
			}
			joined = append(joined, batch...)
		}
		if !slices.Equal(joined, items) {
			t.Fatalf("%v became %v", items, joined)
		}
	}
}

// If a store rejects every batch, Call stops halving after the given number of splits, instead of
// trying each key alone.
func TestARejectedBatchIsHalvedOnlySoOften(t *testing.T) {
	calls := 0
	err := Call([][]persist.Entry{{{Key: "a"}, {Key: "b"}, {Key: "c"}, {Key: "d"}}}, nil, 2, func([]persist.Entry) (map[string]*persist.Error, error) {
		calls++
		return nil, &persist.Error{Kind: persist.Rejected}
	})
	var partial *persist.Partial
	if !errors.As(err, &partial) || len(partial.Keys) != 4 || calls != 5 {
		t.Errorf("%d calls, %v; want 5: for abcd, ab, a, b and cd", calls, err)
	}
}
