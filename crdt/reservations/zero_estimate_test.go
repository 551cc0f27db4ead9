package reservations

import (
	"bytes"
	"testing"
)

func TestAnEstimateOfZeroIsWrittenAsTheFormatRequires(t *testing.T) {
	pack := func(r *Reservation) []byte {
		var p Packer
		p.Add(r, 1000)
		return p.Take(nil)
	}
	zero, older := reservation(1, 0, 7), reservation(1, 1, zeroMark)
	older.Apply(zeroMark, -1)
	if !bytes.Equal(pack(zero), pack(older)) {
		t.Fatalf("written as %x, want %x", pack(zero), pack(older))
	}
	older.Apply(8, 1) // an older node that owns the reservation reads the estimate as 1, and takes that token
	err := Each(pack(older), func(in *Reservation) { zero.Join(in) })
	if err != nil || zero.Cost != 0 || zero.Target(reservedUntil) != 0 || zero.Net() != 1 {
		t.Errorf("back from an older node: %+v, %v", zero, err)
	}
}

// A renewal that is retried on an older node makes the same reservation with an estimate of 1.
func TestEstimatesOfZeroAndOneConverge(t *testing.T) {
	a, b := reservation(1, 0, 7), reservation(1, 1, 8)
	a.Join(clone(b))
	b.Join(reservation(1, 0, 7))
	if !same(a, b) || a.Cost != 0 || a.Join(b) || b.Join(a) {
		t.Errorf("%+v and %+v", a, b)
	}
}
