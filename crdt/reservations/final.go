package reservations

import "github.com/openclaw/edge/crdt"

// finalMark is the writer ID of the slot that marks a settlement as finalized. It is "finalamt" in
// ASCII. As with zeroMark, the slot has taken one token and given it back, so it does not change the
// account.
const finalMark crdt.Writer = 0x66696e616c616d74

// Finalize fixes the amount of a settled reservation, so that it outranks any other settlement.
// Only the leader of strict limits calls it.
func (r *Reservation) Finalize() {
	if r.used == 0 || r.Request != Reserve || r.Apart {
		return
	}
	if r.Known() && len(r.Account()) < maxWriters {
		r.account.Raise(crdt.SlotID{Writer: finalMark}, 1, 1)
	}
}

func (r *Reservation) isFinalized() bool { return r.AppliedBy(finalMark) }

// joinedUsed returns the value of Reservation.used after a merge of two copies. A finalized
// settlement wins, and otherwise the larger one does.
func joinedUsed(a, b *Reservation) int64 {
	switch {
	case a.isFinalized() == b.isFinalized():
		return max(a.used, b.used)
	case a.isFinalized():
		return a.used
	}
	return b.used
}
