package compact

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func (x *index) len() (n int) {
	for i := range x {
		for _, c := range x[i].cells {
			if c.number != 0 {
				n++
			}
		}
	}
	return n
}

// The tables stay small, so many searches wrap around. Hashes repeat, also with the same number.
func TestIndexFindsEntriesUntilTheyAreRemoved(t *testing.T) {
	var x index
	random, want, total := rand.New(rand.NewPCG(1, 2)), map[Hash][]uint32{}, 0
	for range 100_000 {
		h := Hash{byte(random.Uint32()), byte(random.IntN(4))}
		found := slices.Collect(x.candidates(h))
		for _, number := range want[h] {
			if !slices.Contains(found, number) {
				t.Fatalf("%x: found %v; want %v", h, found, want[h])
			}
		}
		if i := random.IntN(4); i < len(want[h]) {
			x.remove(h, want[h][i])
			want[h], total = slices.Delete(want[h], i, i+1), total-1
		} else {
			number := 1 + random.Uint32N(20)
			x.add(h, number)
			want[h], total = append(want[h], number), total+1
		}
	}
	if x.len() != total {
		t.Errorf("%d entries; want %d", x.len(), total)
	}
}
