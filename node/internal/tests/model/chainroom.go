package model

import (
	"slices"
	"time"
)

// roomWait is the longest Retry-After for tokens that are held for the estimates in other quotas.
// It is the default gossip.lease.
const roomWait = 3 * time.Second

// heldRoom returns the tokens of a quota's current and previous window that are held for estimates
// which no longer fit into earlier quotas. The verdicts in paid belong to the same decision, and
// are paid first.
func (m *Model) heldRoom(l Limit, keys Keys, paid []Verdict) (current, previous int64) {
	for _, q := range m.Config.Limits {
		chain := m.Config.Chain(q)
		if q.Then != l.Name || !splitsByConfirmed(chain) {
			continue
		}
		b := m.Lookup(q, keys)
		var spent int64
		for _, v := range paid {
			if v.Bucket.BucketID == b.BucketID && v.takes() {
				spent += v.Cost
			}
		}
		now, before := m.heldRoom(q, keys, paid)
		current += max(0, now+m.estimated(chain, b)-m.confirmedBalance(chain, b, -spent))

		own := m.estimatedBefore(b.BucketID, m.Reservations)
		before = max(0, before+own-max(0, m.SizeOf(b).Capacity+m.ToppedUpBefore(b)-b.Previous/Token+own))
		if l.KeepsPrevious() && l.windowAt(m.Now) >= q.windowAt(m.Now) {
			previous += before
		} else {
			current += before
		}
	}
	return current, previous
}

// estimatedBefore returns the estimates that reservations hold in the previous window of a bucket.
func (m *Model) estimatedBefore(id BucketID, reservations []Reservation) (tokens int64) {
	for _, res := range reservations {
		for _, p := range res.Parts {
			isHeld := !res.Expired && p.taken && !p.Erased
			if isHeld && p.Bucket == id && m.isInPrevious(p) {
				tokens += p.Estimate
			}
		}
	}
	return tokens
}

// holdRoom lowers a verdict's level to what its quotas have left beside the room that is held in
// them, and denies a cost above that.
func (m *Model) holdRoom(v Verdict, keys Keys, paid []Verdict) Verdict {
	quotas := v.Shares
	if quotas == nil {
		quotas = []Verdict{v}
	}
	if v.Exempt || v.Outcome > ExceedsCapacity {
		return v
	}
	var free int64
	for _, q := range quotas {
		room, _ := m.heldRoom(q.Limit, keys, paid)
		free += max(0, q.Level-room*Token)
	}
	v.held = max(0, v.Level-free)
	v.Level -= v.held
	isUnlimited := slices.ContainsFunc(quotas, func(q Verdict) bool { return q.Capacity == Unlimited })
	if v.held > 0 && v.Level < max(1, v.Cost)*Token && !isUnlimited {
		v.Outcome = max(v.Outcome, RateLimited)
	}
	return v
}
