package reservations

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

// Request is the operation that a record stands for. A request with an idempotency key is recorded
// like a reservation that is settled at once, and the first 12 bytes of its ID are a hash of the
// request. That is how the records of its retries on different nodes are recognized as one request.
type Request uint8

// The values of Request are stored and replicated, so they must not change.
const (
	Reserve Request = iota
	Take
	Charge
	Credit
	Reset      // a reset of any limit that is not a quota
	QuotaReset // a reset of a quota, recorded as a credit of its confirmed usage
	Refund     // moves no tokens itself, but voids the takes whose IDs start with the same hash
)

// Tagged reports whether a record has fields that only the tagged format can hold. Such records are
// replicated separately from the others.
func (r *Reservation) Tagged() bool { return r.Request != Reserve || r.Void || r.Split != nil }

// quotaResetKept is how long the record of a quota reset is kept after its deadline. It is long
// enough for the retries of an invoicing job.
const quotaResetKept = 8 * 24 * time.Hour

// KeptUntil returns the last Unix second in which the record is remembered.
func (r *Reservation) KeptUntil() int64 {
	if r.Request == QuotaReset {
		return r.ID.Deadline() + int64(quotaResetKept/time.Second)
	}
	return r.ID.Deadline() + int64(Kept/time.Second)
}

// confirmedSlot records how much of the account (the reservation's charges and credits) a majority
// has stored. P and N both hold what the moved method returns for the copy that the majority
// stored. Only records of strict limits have it. It is an ordinary slot of a made-up writer, so it
// needs no field of its own.
var confirmedSlot = crdt.SlotID{Writer: 0x636f6e6669726d64}

// moved returns a number above 0 that grows with each change of the account. If one copy contains
// all changes of another, equal numbers therefore mean equal accounts.
func (r *Reservation) moved() int64 {
	sum := int64(1)
	for _, s := range r.Account() {
		if s.SlotID != confirmedSlot && s.SlotID != takenSlot {
			sum += s.P + s.N
		}
	}
	return min(sum, maxMoved)
}

// Track adds confirmedSlot to the account, so that later changes of the account count as unconfirmed.
func (r *Reservation) Track() {
	if !r.Tracked() && len(r.Account()) < maxWriters {
		r.account.Raise(confirmedSlot, r.moved(), r.moved())
	}
}

// Tracked reports whether Track has been called on r, or on any copy that was merged into r.
func (r *Reservation) Tracked() bool { return r.AppliedBy(confirmedSlot.Writer) }

// Unconfirmed reports whether the account has a change that a majority is not known to have.
func (r *Reservation) Unconfirmed() bool { return r.UnconfirmedTokens() > 0 }

// UnconfirmedTokens returns the sum of the charges and credits in the account that a majority is
// not known to have stored.
func (r *Reservation) UnconfirmedTokens() int64 {
	if s, tracked := r.account.Slot(confirmedSlot); tracked {
		return max(0, r.moved()-s.P)
	}
	return 0
}

// Confirm records that a majority has stored the given copy, all of whose changes r must contain.
// It reports whether r has changed.
func (r *Reservation) Confirm(stored *Reservation) bool {
	s, tracked := r.account.Slot(confirmedSlot)
	more := min(stored.moved(), r.moved()) - s.P
	if tracked && more > 0 {
		r.account.Raise(confirmedSlot, more, more)
	}
	return tracked && more > 0
}
