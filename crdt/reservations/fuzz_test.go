package reservations

import (
	"bytes"
	"errors"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/wire"
	"github.com/openclaw/edge/testnet/values"
)

// FuzzReservations checks that decoding never panics, and that any batch that decodes is encoded
// again to the same bytes.
func FuzzReservations(f *testing.F) {
	values.Seeds(f, "reservations")
	f.Fuzz(func(t *testing.T, in []byte) {
		all, err := unpack(in)
		if err != nil {
			if !errors.Is(err, wire.ErrBatch) {
				t.Fatalf("error of another kind: %v", err)
			}
			return
		}
		var p Packer
		for _, r := range all {
			p.Add(r, 1<<30)
			c := clone(r)
			c.Join(r)
			c.Settle(5)
			c.Apply(1, c.Target(r.ID.Deadline())-c.Net())
		}
		if out := p.Take(nil); !bytes.Equal(out, in) {
			t.Fatalf("%x\ncomes back as\n%x", in, out)
		}
	})
}

// The decoder rejects input that the encoder would not write, with the right error for each case.
func TestForgedReservationsAreRefused(t *testing.T) {
	id := make([]byte, 24)
	head := []any{5, []int{2}, "l", "n", []int{1}, 9}
	whole := func(more ...any) []byte { return values.Message(append(append([]any{}, head...), more...)...) }
	good := whole([]int{10}, id, 0, 0, 1, "k", 7, 0, 0, 0, 7)
	if out, err := unpack(good); err != nil || len(out) != 1 || out[0].Net() != 7 {
		t.Fatal(out, err)
	}
	bare := []any{5, []int{0}, []int{0}}
	for name, b := range map[string][]byte{
		"cut off":                 good[:len(good)-1],
		"a value behind it":       append(bytes.Clone(good), 0),
		"another format":          append([]byte{1}, good[1:]...),
		"nothing in it":           values.Message(bare...),
		"an entry of nothing":     values.Message(append(bare, []int{2}, id, 0)...),
		"a short id":              values.Message(append(bare, []int{2}, id[1:], 1)...),
		"no id":                   values.Message(append(bare, []int{2}, 0, 1)...),
		"too much used":           values.Message(append(bare, []int{2}, id, int(crdt.MaxUsed)+2)...),
		"an entry of five":        whole([]int{5}, id, 0, 0, 1, "k"),
		"an entry of nine":        whole([]int{9}, id, 0, 0, 1, "k", 7, 0, 0, 0),
		"an entry of five, apart": whole([]int{5}, id, 0, 0, 1, "k", 7, 1),
		"an entry of nine, apart": whole([]int{9}, id, 0, 0, 1, "k", 7, 1),
		"no cost":                 whole([]int{10}, id, 0, 0, 1, "k", 0, 0, 0, 0, 7),
		"apart, and borne":        whole([]int{10}, id, 0, 0, 1, "k", 7, 1, 0, 0, 7),
		"apart of 2":              whole([]int{10}, id, 0, 0, 1, "k", 7, 2, 0, 0, 7),
		"borne by nobody":         values.Message(5, []int{2}, "l", "n", []int{0}, []int{7}, id, 0, 0, 1, "k", 7, 0),
		"a slot of nothing":       whole([]int{10}, id, 0, 0, 1, "k", 7, 0, 0, 0, 0),
		"a slot twice":            whole([]int{13}, id, 0, 0, 1, "k", 7, 0, 0, 0, 7, 0, 0, 7),
		"a slot too large":        whole([]int{10}, id, 0, 0, 1, "k", 7, 0, 0, 0, 1<<50+1),
		"a name unused":           values.Message(5, []int{3}, "l", "n", "o", []int{1}, 9, []int{10}, id, 0, 0, 1, "k", 7, 0, 0, 0, 7),
		"a name twice":            values.Message(5, []int{2}, "l", "l", []int{1}, 9, []int{10}, id, 0, 0, 1, "k", 7, 0, 0, 0, 7),
		"names out of order":      whole([]int{10}, id, 0, 1, 0, "k", 7, 0, 0, 0, 7),
		"a writer not named":      whole([]int{10}, id, 0, 0, 1, "k", 7, 0, 1, 0, 7),
		"a writer twice":          values.Message(5, []int{2}, "l", "n", []int{2}, 9, 9, []int{13}, id, 0, 0, 1, "k", 7, 0, 0, 0, 7, 1, 0, 7),
		"more writers than room":  whole([]int{wholeEntry + 3*(maxWriters+1)}, id, 0, 0, 1, "k", 7, 0),
	} {
		if out, err := unpack(b); !errors.Is(err, wire.ErrBatch) {
			t.Errorf("%s: %v, %v", name, out, err)
		}
	}
	values.Frugal(t, "slots", func() { unpack(whole([]int{wholeEntry + 3*maxWriters}, id, 0, 0, 1, "k", 7, 0)) })
}
