package store

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/openclaw/edge/crdt"
)

func TestANoteKeepsItsReleasedSlots(t *testing.T) {
	r := record{seriesKey{window: window{name: "l"}, variant: 7}, "k", new(crdt.Bucket), note{since: 1, until: 2, capacity: 3, keyNames: 5}}
	r.Raise(crdt.SlotID{Writer: 9, Serial: 3}, 0, 500)
	stored := func() (copied *crdt.Entry) {
		var p crdt.Packer
		r.pack(&p, 1<<10)
		if err := eachEntry(new(crdt.Unpacker), p.Take(nil), func(in *crdt.Entry) { copied = new(*in) }); err != nil {
			t.Fatal(err)
		}
		return copied
	}
	if got := fmt.Sprint(stored().Bucket.Slots()); got != "[{{9 3} 0 500} {{0 3} 1 1} {{0 4} 2 2} {{0 5} 3 3} {{0 6} 7 7} {{0 7} 5 5} {{0 10} 501 501}]" {
		t.Errorf("the stored slots are %s", got)
	}
	if got := unpack(stored()); !reflect.DeepEqual(got, r) {
		t.Errorf("got %+v, and the slots %v", got, got.Slots())
	}
	in := stored()
	in.Bucket.Raise(crdt.SlotID{Writer: 8, Serial: 1}, 0, 1)
	if got := unpack(in); got.since != 0 {
		t.Errorf("the note still counts after an older node has taken from the bucket: %+v", got.note)
	}
}
