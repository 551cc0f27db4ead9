package reservations

import "github.com/openclaw/edge/crdt"

// A batch is invalid if one reservation has a cost of 0, or no slot. So an estimate of 0 is written
// as a cost of 1, with a slot of zeroMark that has taken one token and given it back.

// zeroMark is the writer ID of the slot that marks an estimate of 0. It is "estimat0" in ASCII. A
// node has this ID with a probability of 2^-64.
const zeroMark crdt.Writer = 0x657374696d617430

// wireCost returns the cost that is encoded for an estimate, which is never 0.
func wireCost(e *crdt.Estimate) int64 { return max(1, e.Cost) }

// markZero adds the zeroMark slot to a new reservation whose estimate is 0.
func (r *Reservation) markZero() {
	if r.Cost == 0 && !r.AppliedBy(zeroMark) && r.moved() == 1 {
		r.account.Raise(crdt.SlotID{Writer: zeroMark}, 1, 1)
	}
}

// readZero restores an estimate of 0 that was encoded as 1.
func (r *Reservation) readZero() {
	if r.Cost == 1 && r.AppliedBy(zeroMark) {
		r.Cost = 0
	}
}
