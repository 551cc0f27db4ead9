package ratings

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/wire"
	"github.com/openclaw/edge/testnet/values"
)

// FuzzRatings checks that decoding never panics, and that whatever decodes is re-encoded to the
// same bytes.
func FuzzRatings(f *testing.F) {
	values.Seeds(f, "ratings")
	f.Fuzz(func(t *testing.T, in []byte) {
		var p Packer
		err := Each(in, func(e *Entry) {
			p.Add(string(e.Subject), &e.Rating, 1<<30)
			exercise(&e.Rating)
		})
		if err != nil {
			if !errors.Is(err, wire.ErrBatch) {
				t.Fatalf("error of another kind: %v", err)
			}
			return
		}
		if out := p.Take(nil); !bytes.Equal(out, in) {
			t.Fatalf("%x\ncomes back as\n%x", in, out)
		}
	})
}

// exercise applies a node's operations to a copy of r. They must not panic or modify r.
func exercise(r *Rating) {
	c := copyOf(r)
	c.Vote(1, -1, 5)
	c.Add(crdt.SlotID{Writer: 1, Serial: 0}, 1, 0)
	c.DropAfter(1 << 40)
	c.Split(1, 1)
	c.Counts()
}

// votes returns the encoded fields of n votes, three for each.
func votes(n int) (all []any) {
	for i := range n {
		all = append(all, i, 0, 2)
	}
	return all
}

// Input that the encoder would not produce is rejected, with the matching error.
func TestForgedRatingsAreRefused(t *testing.T) {
	good := values.Message(2, 5, []int{1}, 9, []int{9}, "s", 1, 0, 0, 3, 4, 8, 0, 2)
	if out, err := unpack(good); err != nil || len(out) != 1 {
		t.Fatal(out, err)
	}
	for name, b := range map[string][]byte{
		"cut off":               good[:len(good)-1],
		"a value behind it":     append(bytes.Clone(good), 0),
		"another format":        values.Message(1, 5, []int{0}, []int{5}, "s", 0, 8, 0, 2),
		"nothing in it":         values.Message(2, 0, []int{0}),
		"an entry of nothing":   values.Message(2, 0, []int{0}, []int{2}, "s", 0),
		"no subject":            values.Message(2, 5, []int{0}, []int{5}, "", 0, 8, 0, 2),
		"a vote of 2":           values.Message(2, 5, []int{0}, []int{5}, "s", 0, 8, 0, 3),
		"base of another vote":  values.Message(2, 5, []int{0}, []int{5}, "s", 0, 8, 1, 2),
		"base of no vote":       values.Message(2, 5, []int{1}, 9, []int{6}, "s", 1, 0, 0, 3, 4),
		"a stamp before 1970":   values.Message(2, 5, []int{0}, []int{8}, "s", 0, 8, 0, 2, 9, -6, 2),
		"a rater twice":         values.Message(2, 5, []int{0}, []int{8}, "s", 0, 8, 0, 2, 8, 0, 2),
		"raters out of order":   values.Message(2, 5, []int{0}, []int{8}, "s", 0, 8, 0, 2, 7, 0, 2),
		"a slot twice":          values.Message(2, 0, []int{1}, 9, []int{10}, "s", 2, 0, 0, 3, 4, 0, 0, 5, 6),
		"a writer twice":        values.Message(2, 0, []int{2}, 9, 9, []int{10}, "s", 2, 0, 0, 3, 4, 1, 0, 5, 6),
		"a writer unused":       values.Message(2, 0, []int{2}, 9, 8, []int{6}, "s", 1, 0, 0, 3, 4),
		"a writer not named":    values.Message(2, 0, []int{1}, 9, []int{6}, "s", 1, 1, 0, 3, 4),
		"more slots than there": values.Message(2, 5, []int{1}, 9, []int{6}, "s", 2, 0, 0, 3, 4),
		"a slot without room":   values.Message(2, 0, []int{1}, 9, []int{3}, "s", 1, 0, 0, 3, 4),
		"a vote without room":   values.Message(2, 5, []int{0}, []int{6}, "s", 0, 8, 0, 2, 9, 0, 2),
		"too many votes":        values.Message(slices.Concat([]any{2, 5, []int{0}, []int{2 + 3*(maxVotes+1)}, "s", 0}, votes(maxVotes+1))...),
		"a vote after 3084":     values.Message(2, crdt.MaxMillis, []int{0}, []int{8}, "s", 0, 8, 0, 2, 9, 1, 2),
	} {
		if out, err := unpack(b); !errors.Is(err, wire.ErrBatch) {
			t.Errorf("%s: %v, %v", name, out, err)
		}
	}
	values.Frugal(t, "slots", func() {
		unpack(values.Message(2, 0, []int{0}, []int{2 + 4*maxSlots}, "s", maxSlots))
	})
}
