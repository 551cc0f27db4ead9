package reserve

import (
	"slices"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
)

// The leader executes strict requests in a working copy of the reservation table (see draft.go),
// and only that copy changes the buckets of a strict limit. So a settlement is recorded on the node
// that receives it, and then sent to the leader.

// Part identifies one limit's part of a reservation.
type Part = reservations.ID

// share sends the records of the given parts to the leader if any of them may belong to a strict
// limit. It reports whether it tried to send them, and whether the leader confirmed them. id is the
// ID by which the client knows the whole reservation.
func (r *Reservations) share(id string, parts []Part) (tried, confirmed bool) {
	if !r.Takes.HasStrict() || r.draft != nil {
		return false, false
	}
	r.mu.Lock()
	strict := slices.ContainsFunc(parts, func(part Part) bool {
		rec := r.peek(part)
		if rec != nil && !rec.Known() {
			return !r.namesOrdinaryLimits(id)
		}
		return rec != nil && r.mayBeStrict(rec)
	})
	r.mu.Unlock()
	return strict, strict && r.Takes.Share(nil, parts)
}

// hasStrict reports whether any of the limiter.Asks uses a strict limit, even one that cannot deny
// the request.
func hasStrict(asks []limiter.Ask) bool {
	for i := range asks {
		if a := &asks[i]; a.Limit.Strict && !a.Exempt || a.Chain.ReachesStrict {
			return true
		}
	}
	return false
}

// shareSettled sends a settlement to the leader if necessary, and updates the slice out with what
// the leader has recorded and applied. It returns an error if the leader already has a settlement
// with a different amount.
func (r *Reservations) shareSettled(id string, parts []Part, out []Settled) error {
	tried, confirmed := r.share(id, parts)
	if !tried {
		if slices.ContainsFunc(out, r.freesAllowance) {
			r.Takes.Share(nil, parts)
		}
		return nil
	}
	if !confirmed && r.Journal != nil { // write it to disk, because the outage may outlast this process and the caller's retries
		r.Journal(parts)
	}
	now := r.Wall().Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, part := range parts[:len(out)] {
		rec := r.peek(part)
		if rec == nil {
			continue
		}
		l := r.Takes.Find(rec.Limit)
		hasAmount := l != nil && !l.Shadow && !rec.Apart
		if used, _ := rec.Used(); hasAmount && used != out[i].Used {
			r.counts.contradicted.Add(1)
			return r.settledBefore(id, rec, out[i].Used)
		}
		r.describe(&out[i], rec, now)
		out[i].Applied = out[i].Applied && confirmed
	}
	return nil
}

// freesAllowance reports whether a settlement has given tokens back to a nearly empty quota whose
// chain leads to a strict quota. Until the leader learns of these tokens, it would spend the next
// quota of the chain instead.
func (r *Reservations) freesAllowance(s Settled) bool {
	e := &s.Estimate
	l := r.Takes.Find(e.Limit)
	hasRefunded := s.Applied && s.Used < e.Cost
	if !hasRefunded || l == nil || l.Then == "" {
		return false
	}
	return r.leadsToStrict(l.Name) && r.Takes.LookAt(l, e.Key).Level.Whole() < 2*e.Cost
}

func (r *Reservations) isStrict(rec *reservation) bool {
	if !r.Takes.HasStrict() {
		return false
	}
	l := r.Takes.Find(rec.Limit)
	return l != nil && l.Strict
}

// mayBeStrict reports whether a record may affect a strict limit. That holds for the records of
// strict limits, and for a settlement that arrived before its reservation, whose limit is still
// unknown. It also holds for the record of a spending chain that has changed, or may still change,
// a strict quota.
func (r *Reservations) mayBeStrict(rec *reservation) bool {
	if !rec.Known() || r.isStrict(rec) || r.hasStrictShare(rec) {
		return true
	}
	mayChangeLaterQuotas := rec.Request == reservations.Refund || r.awaitsSplit(rec)
	return mayChangeLaterQuotas && r.leadsToStrict(rec.Limit)
}

// mayApply reports whether this table may change a reservation's bucket. For a strict limit, only
// the leader's working copy may (see draft.go). For other limits, only the node that owns the
// reservation may.
func (r *Reservations) mayApply(rec *reservation) bool {
	if r.isStrict(rec) {
		return r.draft != nil
	}
	return r.answersFor(rec)
}

// PackStrict returns a batch of at most size bytes with reservations of strict limits, starting at
// cursor. next is the cursor for the following call, or 0 if no reservations are left.
func (r *Reservations) PackStrict(cursor uint32, size int) (batch []byte, next uint32) {
	var packer reservations.Packer
	for from, more := int(max(1, cursor)), true; more && next == 0; from += lookedAtOnce {
		r.mu.Lock()
		end := min(from+lookedAtOnce, len(r.places))
		for place := from; place < end && next == 0; place++ {
			rec := r.at(uint32(place))
			if rec == nil || !r.mayBeStrict(rec) {
				continue
			}
			if !packer.Add(&rec.Reservation, size) {
				next = uint32(place)
			}
		}
		more = end < len(r.places)
		r.mu.Unlock()
	}
	return packer.Take(nil), next
}

// StrictSums calls the function each for every reservation that may affect a strict limit. It
// passes the reservation's index in the table, a hash of its ID and a hash of its state.
func (c *Items) StrictSums(each func(id uint32, name, state uint64)) {
	c.r.sums(place.isUsed, c.r.mayBeStrict, func(id uint32, name, state uint64) {
		if state != 0 {
			each(id, name, state)
		}
	})
}

// StoreStrict merges a batch, and returns the reservations in it. Unlike a merge from gossip, it
// keeps them even if the table is full.
func (r *Reservations) StoreStrict(batch []byte) (parts []Part, err error) {
	return r.MergeLogged(nil, batch)
}

// Review applies the settlements of reservations to their buckets now, instead of at the next tick.
func (r *Reservations) Review(parts []Part) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.correct(parts, r.Wall().Unix())
}
