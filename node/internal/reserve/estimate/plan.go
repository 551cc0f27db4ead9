package estimate

// Change is a refund or a charge for one record: a reservation, or a request with an idempotency key.
type Change struct {
	Tokens    int64 // negative for a refund
	Excess    int64 // the part of Tokens that is above the estimate, with the same sign
	Duplicate int64 // what several nodes have refunded for the record, and none has taken back yet
	TakenAt   int64 // see Source

	IsSliding bool // the limit is a sliding window, whose refunds must find their take
	IsBan     bool // the limit is a ban, which has no debt
	IsCredit  bool // the record is a credit or a reset, so it has no take of its own
	IsLate    bool // the record has usage that was settled after its estimate had expired
}

// Op is a way to change a bucket.
type Op uint8

// The first four change the key's current bucket.
const (
	Adjust         Op = iota // charge now, or credit the newest takes
	Refund                   // credit the take at Step.At, and remember how much of it was left
	TakeBack                 // undo a duplicate of such a refund
	RefundCarried            // credit only what earlier windows have carried over
	AdjustPrevious           // charge or credit the previous window
	AdjustAside              // charge or credit the inactive bucket that has the estimate, if there is one
)

// Step is one change of a bucket. It does nothing if Tokens is 0.
type Step struct {
	Op     Op
	Tokens int64 // negative for a credit
	At     int64 // for Refund and TakeBack, the time of the take; 0: the newest takes
}

// Plan returns the steps of a change, which add up to c.Tokens. If tryExact is true, the caller
// first tries limiter.Exact, which replaces the steps if it applies. That can only be decided under
// the bucket's lock.
func Plan(p Place, c Change) (steps [2]Step, tryExact bool) {
	op := AdjustAside
	within := c.Tokens - c.Excess
	switch {
	case p == Current:
		chargesBan := c.IsBan && c.Tokens > 0 // only Adjust keeps a ban free of debt
		return c.inCurrent(), !chargesBan
	case p == Previous:
		op = AdjustPrevious
	case p == Carried && within < 0:
		op = RefundCarried
	}
	return [2]Step{{Op: op, Tokens: within}, {Op: Adjust, Tokens: c.Excess}}, false
}

func (c *Change) inCurrent() [2]Step {
	at := c.TakenAt
	undoesLateUsage := c.IsSliding && c.IsLate && c.Tokens < 0 // the duplicate of a late settlement is among the newest takes
	if c.IsCredit || undoesLateUsage {
		at = 0
	}
	switch {
	case c.Tokens < 0 && c.IsSliding: // usage above the estimate was counted at the settlement, so it is among the newest takes
		return [2]Step{{Op: Adjust, Tokens: c.Excess}, {Refund, c.Tokens - c.Excess, at}}
	case c.Tokens < 0:
		return [2]Step{{Refund, c.Tokens, at}}
	case c.IsCredit: // its amount was given back at once, so this undoes a duplicate
		return [2]Step{{TakeBack, c.Tokens, at}}
	}
	twice := min(c.Tokens, c.Duplicate)
	return [2]Step{{TakeBack, twice, at}, {Op: Adjust, Tokens: c.Tokens - twice}}
}
