package bitset

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestDrainReturnsWhatWasAddedSinceTheLastDrain(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var s Set
	for round := range 500 {
		added, from, span := map[uint32]bool{}, random.Uint32N(1000), 1+random.Uint32N(500)
		for range random.IntN(20) {
			n := from + random.Uint32N(span)
			s.Add(n)
			added[n+7] = true
		}
		want := append([]uint32{1}, slices.Sorted(maps.Keys(added))...)
		if got := s.Drain([]uint32{1}, 7); !slices.Equal(got, want) {
			t.Fatalf("round %d: got %v, want %v", round, got, want)
		}
	}
}
