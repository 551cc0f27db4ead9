package compact

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestRemovedPartsLeaveNothingBehind(t *testing.T) {
	var c Calls[int]
	var numbers [100]uint32
	for i := range numbers {
		h := c.Find([20]byte{byte(i % 7)}, i%2)
		numbers[i] = c.Add(&h, uint32(i), &Shape[int]{i % 5, Hash{1: byte(i % 3)}}, fmt.Append(nil, i))
	}
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(len(numbers)) {
		h, s, body := c.Read(numbers[i], uint32(i))
		attempts := c.Attempts(Hash{byte(i % 7), byte(i % 3)})
		if s.Fields != i%5 || string(body) != fmt.Sprint(i) || !slices.Contains(attempts, uint32(i)) {
			t.Fatalf("part %d: %+v, %q, among %v", i, s, body, attempts)
		}
		c.Remove(&h, uint32(i))
	}
	if left := c.index.len() + len(c.shapes.numbers); left > 0 {
		t.Errorf("%d entries are left", left)
	}
}
