package reservations

import "github.com/openclaw/edge/crdt"

// A config edit can give a limit's name to other buckets, so a reservation records which of them hold its estimate. Like zeroMark, the record is
// a slot that has taken one token and given it back, which older nodes keep and forward. The value is in the writer, because a batch lists each
// writer only once, and because older nodes would take a large P for a refund:
//
//	┌──────────┬───────────┐
//	│ "cntr" 4 │ counter 4 │
//	└──────────┴───────────┘
const counterMark = 0x636e7472

func isCounter(s crdt.Slot) bool { return s.Writer>>32 == counterMark && s.P == 1 && s.N == 1 }

// Counter returns what SetCounter has recorded, or 0, as for the reservations of older nodes.
func (r *Reservation) Counter() (counter uint32) {
	for _, s := range r.Account() {
		if isCounter(s) {
			counter = max(counter, uint32(s.Writer)) // two nodes may have made the same renewal
		}
	}
	return counter
}

// SetCounter records a number that identifies the buckets from which a new reservation's estimate was taken. Call it after Apply.
func (r *Reservation) SetCounter(counter uint32) {
	if counter != 0 {
		r.account.Raise(crdt.SlotID{Writer: counterMark<<32 | crdt.Writer(counter)}, 1, 1)
	}
}

// RefundedTwice returns how many tokens all writers have given back, apart from the one that has given back the most.
func (r *Reservation) RefundedTwice() int64 {
	var all, largest int64
	for _, s := range r.Account() {
		if !isMark(s) {
			all, largest = all+s.P, max(largest, s.P)
		}
	}
	return all - largest
}

// isMark reports whether a slot records something other than tokens that a writer has moved.
func isMark(s crdt.Slot) bool {
	switch s.Writer {
	case takenSlot.Writer, confirmedSlot.Writer, zeroMark, finalMark:
		return true
	}
	return isCounter(s)
}
