package crdt

import (
	"bytes"
	"errors"
	"testing"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt/wire"
	"github.com/openclaw/edge/testnet/values"
)

// customerPacker builds batches of customers. The zero value is ready.
type customerPacker struct{ batch wire.Packer[string, Writer] }

// Add appends a customer to the batch. If the batch would then exceed max bytes, Add leaves it
// unchanged and returns false. The first customer of a batch is always added.
func (p *customerPacker) Add(c *Customer, max int) bool {
	return p.batch.Add(max-1, func(b []byte) []byte {
		b = wire.AppendArray(b, 5)
		b = wire.AppendString(b, c.Name)
		b = wire.AppendString(b, c.Plan)
		b = wire.AppendString(b, c.Blocked)
		b = wire.AppendUint(b, uint64(c.At))
		b = wire.AppendUint(b, uint64(c.Replaces))
		return b
	})
}

// Take appends the batch to dst, if it is not empty, and begins a new one.
func (p *customerPacker) Take(dst []byte) []byte {
	return p.batch.Take(dst, func(e *msgpack.Encoder) { e.EncodeUint(customersFormat) })
}

func customers(t testing.TB, batch []byte) (all []Customer, err error) {
	err = EachCustomer(batch, func(c Customer) { all = append(all, c) })
	return all, err
}

func TestCustomersOnTheWire(t *testing.T) {
	var p customerPacker
	all := []Customer{{Name: "org=acme", Plan: "scale", At: 7 << StampBits}, {Name: "org=b|ö", Blocked: "unpaid", At: 9 << StampBits, Replaces: 8}}
	for i := range all {
		if !p.Add(&all[i], 1000) {
			t.Fatal("no room")
		}
	}
	batch := p.Take(nil)
	values.Golden(t, "customers", batch)
	if got, err := customers(t, batch); err != nil || len(got) != 2 || got[0] != all[0] || got[1] != all[1] {
		t.Error(got, err)
	}
	if !p.Add(&all[0], 5) || p.Add(&all[1], 5) {
		t.Error("a batch has one customer at least, and otherwise no more bytes than it may")
	}
}

// FuzzCustomers checks that decoding never panics, and that a decoded batch encodes to the same bytes.
func FuzzCustomers(f *testing.F) {
	values.Seeds(f, "customers")
	f.Fuzz(func(t *testing.T, in []byte) {
		all, err := customers(t, in)
		if err != nil {
			if !errors.Is(err, wire.ErrBatch) {
				t.Fatalf("error of another kind: %v", err)
			}
			return
		}
		var p customerPacker
		for i := range all {
			p.Add(&all[i], 1<<30)
		}
		if out := p.Take(nil); !bytes.Equal(out, in) {
			t.Fatalf("%x\ncomes back as\n%x", in, out)
		}
	})
}
