package reservations

import "github.com/openclaw/edge/crdt"

// If a limit has too many keys, a new key takes from an overflow bucket. The key's reservation
// still names the customer's key, so it gets a mark, an extra slot in its account, to record that
// the overflow bucket has paid. Two nodes can make a reservation with the same ID from different
// buckets, so each adds a mark of its own.
//
// The mark is encoded like a counter (see counter.go), with a value that is higher than the counter
// of any quota window. So it cannot be mistaken for one:
//
//	┌──────────┬──────────┬──────────────────────┐
//	│ "cntr" 4 │ 0xffff 2 │ hash of the writer 2 │
//	└──────────┴──────────┴──────────────────────┘
const overflowMark = counterMark<<16 | 0xffff

func isOverflowMark(s crdt.Slot) bool { return s.Writer>>16 == overflowMark && isCounter(s) }

// MarkOverflow records that a writer has taken the estimate of a new record from the overflow
// bucket of its key. Call it after Apply.
func (r *Reservation) MarkOverflow(w crdt.Writer) {
	mark := overflowMark<<16 | crdt.Writer(uint16(crdt.Mix(uint64(w), 1)))
	if !r.AppliedBy(mark) {
		r.account.Raise(crdt.SlotID{Writer: mark}, 1, 1)
	}
}

// OverflowTakes returns how many writers have taken the estimate from an overflow bucket.
func (r *Reservation) OverflowTakes() (takes int64) {
	for _, s := range r.Account() {
		if isOverflowMark(s) {
			takes++
		}
	}
	return takes
}
