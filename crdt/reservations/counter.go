package reservations

import "github.com/openclaw/edge/crdt"

// After a config edit, a limit's name can refer to a different set of buckets. So a reservation
// records a counter: a number that identifies the set that holds its estimate. Like zeroMark, the
// counter is stored as a slot that has taken one token and given it back. The value is encoded in
// the slot's writer ID, because a batch lists each writer only once, and because a large P would be
// mistaken for a refund:
//
//	┌──────────┬───────────┐
//	│ "cntr" 4 │ counter 4 │
//	└──────────┴───────────┘
const counterMark = 0x636e7472

func isCounter(s crdt.Slot) bool { return s.Writer>>32 == counterMark && s.P == 1 && s.N == 1 }

// Counter returns the value that SetCounter has recorded. It returns 0 if there is none, as in
// reservations that were stored before counters existed.
func (r *Reservation) Counter() (counter uint32) {
	for _, s := range r.Account() {
		if isCounter(s) && !isOverflowMark(s) {
			counter = max(counter, uint32(s.Writer)) // two nodes may have made the same renewal
		}
	}
	return counter
}

// SetCounter records a number that identifies the buckets from which a new reservation's estimate
// was taken. Call it after Apply.
func (r *Reservation) SetCounter(counter uint32) {
	if counter != 0 {
		r.account.Raise(crdt.SlotID{Writer: counterMark<<32 | crdt.Writer(counter)}, 1, 1)
	}
}

// RefundedTwice returns the number of tokens that may be duplicate refunds: the sum of all writers'
// refunds, minus the largest writer's.
func (r *Reservation) RefundedTwice() int64 {
	all, largest := r.refunds()
	return all - largest
}

// WasRefunded reports whether some writer has given back the whole estimate, as at its expiry. It
// is for use within this module.
func WasRefunded(r *Reservation) bool {
	_, largest := r.refunds()
	return largest >= r.Cost
}

// refunds returns the tokens that all writers have given back, and the most that one of them has.
func (r *Reservation) refunds() (all, largest int64) {
	for _, s := range r.Account() {
		if !isMark(s) {
			all += s.P
			largest = max(largest, s.P)
		}
	}
	return all, largest
}

// isMark reports whether a slot records something other than tokens that a writer has moved.
func isMark(s crdt.Slot) bool {
	switch s.Writer {
	case takenSlot.Writer, confirmedSlot.Writer, zeroMark, finalMark:
		return true
	}
	return isCounter(s)
}
