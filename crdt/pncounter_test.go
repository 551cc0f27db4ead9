package crdt

import "testing"

func TestAFewSlotsHaveNoSpareCapacity(t *testing.T) {
	var raised, joined PNCounter
	for n := 1; n <= fewSlots; n++ {
		raised.Raise(SlotID{Writer: Writer(n)}, 1, 0)
		joined.Join(&raised, fewSlots)
		if cap(raised.slots) != n || cap(joined.slots) != n {
			t.Errorf("%d slots have a capacity of %d after Raise and %d after Join", n, cap(raised.slots), cap(joined.slots))
		}
	}
}
