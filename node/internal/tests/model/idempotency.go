package model

import "slices"

// RememberTake records an allowed take with an idempotency key, for Refund.
func (m *Model) RememberTake(key string, d Decision) {
	take := Reservation{ID: key}
	for _, v := range ByQuota(d.Verdicts) {
		take.Parts = append(take.Parts, m.partOf(v))
	}
	m.takes = append(m.takes, take)
}

// Refund returns the tokens of a remembered take to their limits and windows. A second refund does
// nothing. It skips the parts that a reset without an idempotency key has cleared.
func (m *Model) Refund(key string) {
	i := slices.IndexFunc(m.takes, func(take Reservation) bool { return take.ID == key })
	if i < 0 {
		return
	}
	for _, p := range m.takes[i].Parts {
		switch {
		case p.Limit.IsBan():
			m.reach(BanSkippedByRefund, m.Used(m.Lookup(p.Limit, p.keys)) > 0)
		case p.cleared:
		case m.WindowEnded(p):
			m.reach(RefundedLate, p.Estimate > 0)
			m.adjustPrevious(p, -p.Estimate)
		default:
			tokens := p.Estimate
			if p.taken && !p.Limit.UsesRefillClock() {
				if b := m.bucketOf(p); b != nil { // a refund never cancels the estimates of open reservations
					tokens = min(tokens, max(0, b.Used/Token-m.Reserved(b)))
				}
			}
			m.adjustPart(p, -tokens)
		}
	}
	m.takes = slices.Delete(m.takes, i, i+1)
}

// ResetWithKey is Reset with a new idempotency key. For quotas, it credits only the confirmed usage
// and keeps open estimates. It returns the credited tokens by limit.
func (m *Model) ResetWithKey(r Request) (cleared map[string]int64) {
	cleared = map[string]int64{}
	for _, l := range m.resetBy(r) {
		b := m.Lookup(l, r.Keys)
		if l.UsesRefillClock() {
			m.Reset(Request{Target: l.Name, Keys: r.Keys})
			continue
		}
		m.locks[b.BucketID] = Lock{RetryBy: m.LockOf(b).RetryBy}
		if tokens := b.Used/Token - m.Reserved(b); tokens > 0 && !m.keepsPurchase(r, l) {
			m.reach(ResetKeepsEstimate, m.Reserved(b) > 0)
			m.adjust(b, -tokens)
			cleared[l.Name] = tokens
		}
	}
	return cleared
}
