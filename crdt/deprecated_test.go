package crdt_test

//lint:file-ignore SA1019 these are the tests of the deprecated names

import (
	"bytes"
	"errors"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/crdt/reservations"
)

func TestDeprecatedNamesEqualTheirReplacements(t *testing.T) {
	if crdt.MaxSubject != ratings.MaxSubject {
		t.Errorf("MaxSubject is %d, want %d", crdt.MaxSubject, ratings.MaxSubject)
	}
	if crdt.ReservationKept != reservations.Kept {
		t.Errorf("ReservationKept is %v, want %v", crdt.ReservationKept, reservations.Kept)
	}
	if err := ratings.Each([]byte("garbage"), func(*ratings.Entry) {}); !errors.Is(err, crdt.ErrBatch) {
		t.Errorf("%v does not wrap ErrBatch", err)
	}
}

func TestDeprecatedClockSumsTheHighestComponents(t *testing.T) {
	clock := crdt.Clock{}
	if !clock.Join("a", crdt.Components{5, 1}) || !clock.Join("a", crdt.Components{4, 2}) || !clock.Join("b", crdt.Components{10}) {
		t.Error("Join did not report a higher component")
	}
	if clock.Join("a", crdt.Components{5, 0}) {
		t.Error("Join reported growth without a higher component")
	}
	if first, second := clock.Sum(0), clock.Sum(1); first != 15 || second != 2 {
		t.Errorf("the sums are %d and %d, want 15 and 2", first, second)
	}
}

func TestDeprecatedAppendKeepsTheBatch(t *testing.T) {
	var appended, taken crdt.Packer
	for _, name := range []string{"a", "b"} {
		limit := &crdt.Definition{Name: name}
		bucket := crdt.NewBucket(7)
		appended.Add(limit, "key", &bucket, 7, 1000)
		appended.Append(nil)
		taken.Add(limit, "key", &bucket, 7, 1000)
	}
	want := taken.Take(nil)
	if got := appended.Append(nil); !bytes.Equal(got, want) || appended.Len() != len(want) || appended.Entries() != 2 {
		t.Errorf("got %x, Len %d, Entries %d; want %x, %d, 2", got, appended.Len(), appended.Entries(), want, len(want))
	}
}
