package reserve

import (
	"slices"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/limiter"
)

// Only the working copy of the leader moves the tokens of a strict limit: see draft.go. A settlement is recorded where it arrives, and then
// shared with the leader.

// Part identifies one limit's part of a reservation.
type Part = reservations.ID

// share sends parts to the coordinator if they may belong to a strict limit, and tells whether it has tried, and whether that was confirmed.
func (r *Reservations) share(parts []Part) (tried, confirmed bool) {
	if !r.Takes.HasStrict() || r.draft != nil {
		return false, false
	}
	r.mu.Lock()
	strict := slices.ContainsFunc(parts, func(id Part) bool { rec := r.peek(id); return rec != nil && r.mayBeStrict(rec) })
	r.mu.Unlock()
	return strict, strict && r.Takes.Share(nil, parts)
}

func (r *Reservations) isUpgraded() bool { return r.Upgraded != nil && r.Upgraded() }

// hasStrict reports whether asks use a strict limit, even one that cannot deny them.
func hasStrict(asks []limiter.Ask) bool {
	for i := range asks {
		if a := &asks[i]; a.Limit.Strict && !a.Exempt || a.Chain.ReachesStrict {
			return true
		}
	}
	return false
}

// shareSettled is share for a settlement. It updates out with what the leader knows and has applied, and returns an error if that is another amount.
func (r *Reservations) shareSettled(id string, parts []Part, out []Settled) error {
	tried, confirmed := r.share(parts)
	if !tried {
		if slices.ContainsFunc(out, r.freesAllowance) {
			r.Takes.Share(nil, parts)
		}
		return nil
	}
	if !confirmed && r.Journal != nil { // the outage may outlast this node, and the caller's retries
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

// freesAllowance reports whether a settlement has given tokens back to a quota that was nearly used up. Until the coordinator knows that, it would
// spend the next quota of the chain.
func (r *Reservations) freesAllowance(s Settled) bool {
	e := &s.Estimate
	l := r.Takes.Find(e.Limit)
	return s.Applied && s.Used < e.Cost && l != nil && l.Then != "" && r.leadsToStrict(l.Name) && r.Takes.LookAt(l, e.Key).Level.Whole() < 2*e.Cost
}

func (r *Reservations) isStrict(rec *reservation) bool {
	if !r.Takes.HasStrict() {
		return false
	}
	l := r.Takes.Find(rec.Limit)
	return l != nil && l.Strict
}

// mayBeStrict is isStrict, and also holds for a settlement that has arrived before its estimate, and for a head that may change
// a strict quota.
func (r *Reservations) mayBeStrict(rec *reservation) bool {
	return !rec.Known() || r.isStrict(rec) || r.hasStrictShare(rec) || (rec.Request == reservations.Refund || r.awaitsSplit(rec)) && r.leadsToStrict(rec.Limit)
}

// mayApply reports whether this table is the one to change a reservation's bucket.
func (r *Reservations) mayApply(rec *reservation) bool {
	if r.isStrict(rec) {
		return r.draft != nil
	}
	return r.answersFor(rec)
}

// PackParts returns reservations as one batch, and the buckets that they belong to.
func (r *Reservations) PackParts(parts []Part) (batch []byte, buckets []limiter.Ask) {
	if len(parts) == 0 {
		return nil, nil
	}
	var packer reservations.Packer
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range parts {
		rec := r.peek(id)
		if rec == nil {
			continue
		}
		packer.Add(&rec.Reservation, 1<<30)
		if l := r.Takes.Find(rec.Limit); l != nil && !rec.Apart {
			buckets = append(buckets, limiter.Ask{Key: rec.Key, Decision: limiter.Decision{Limit: l}})
		}
	}
	return packer.Take(nil), buckets
}

// PackStrict returns a batch of at most size bytes with reservations of strict limits, from a cursor on. next is the cursor for the rest, or 0.
func (r *Reservations) PackStrict(cursor uint32, size int) (batch []byte, next uint32) {
	var packer reservations.Packer
	for from, more := int(max(1, cursor)), true; more && next == 0; from += lookedAtOnce {
		r.mu.Lock()
		end := min(from+lookedAtOnce, len(r.places))
		for place := from; place < end && next == 0; place++ {
			if rec := r.at(uint32(place)); rec != nil && r.mayBeStrict(rec) && (!rec.Tagged() || r.isUpgraded()) && !packer.Add(&rec.Reservation, size) {
				next = uint32(place)
			}
		}
		more = end < len(r.places)
		r.mu.Unlock()
	}
	return packer.Take(nil), next
}

// StrictSums hashes the ID and the state of each reservation that PackStrict would return.
func (c *Items) StrictSums(each func(id uint32, name, state uint64)) {
	c.r.sums(place.isUsed, c.r.mayBeStrict, each)
}

// StoreStrict merges a batch, and returns the reservations in it. Unlike a merge from gossip, it keeps them even if the table is full.
func (r *Reservations) StoreStrict(batch []byte) (parts []Part, err error) {
	return Strict{r}.Merge(nil, batch)
}

// Review applies the settlements of reservations at once, instead of with the next tick.
func (r *Reservations) Review(parts []Part) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.correct(parts, r.Wall().Unix())
}
