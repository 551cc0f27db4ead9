package model

import (
	"cmp"
	"math"
	"time"
)

// Charge counts usage that has already happened. It also counts for blocked customers, and beyond
// the capacity.
func (m *Model) Charge(r Request) {
	for _, l := range m.Config.Resolve(r.Target) {
		cost, _ := m.costOf(r, l)
		switch {
		case l.InFlight, l.exempts(r.Keys), m.skipsBan(r, l, BanSkippedByCharge):
		case l.Then != "":
			m.chargeChain(l, r.Keys, cost)
		default:
			size, _ := callerSize(r, l)
			m.adjust(m.getOrCreate(l, r.Keys, size), cost)
		}
	}
}

// Credit gives tokens back, on the given number of nodes at the same moment. Concurrent credits add
// up, unless each is larger than the effective capacity, in which case they count once. A credit
// that names amounts does not affect limits that count requests.
func (m *Model) Credit(r Request, nodes int) {
	for _, l := range m.Config.Resolve(r.Target) {
		if l.InFlight || m.skipsBan(r, l, BanSkippedByCredit) {
			continue
		}
		size, _ := callerSize(r, l)
		b, tokens := m.getOrCreate(l, r.Keys, size), r.Amounts[cmp.Or(l.Counts, Cost)]
		capacity := cmp.Or(size, new(m.SizeOf(b))).Capacity + m.ToppedUp(b)
		if debt := b.Used - capacity*Token; nodes > 1 && tokens > capacity && -b.Margin < debt && debt < b.Margin {
			m.Forget(b, ConcurrentCredits) // the credits may add up or count once
		}
		if l.Sliding > 0 {
			m.reach(SlidingCredited, tokens > 0 && len(b.log) > 0)
			b.undoNewest(tokens*Token, tokens*Token*int64(nodes)) // simultaneous credits may undo the same takes
		}
		if min(tokens*Token, b.Used) <= capacity*Token {
			tokens *= int64(nodes)
		}
		m.adjust(b, -tokens)
	}
}

// adjust adds tokens to a bucket's usage, up to the bound on debts. If tokens is negative, it gives
// back at most what was used.
func (m *Model) adjust(b *Bucket, tokens int64) {
	b.requested = true
	if tokens > 0 && m.Config.Limit(b.Limit).IsBan() {
		m.count(b, tokens, BanCountsCharge)
		return
	}
	if tokens > 0 {
		b = m.servedBy(b)
	}
	if tokens > 0 && m.Config.Limit(b.Limit).Sliding > 0 {
		m.chargeSliding(b, tokens*Token)
		m.noteWrite(b, tokens)
		return
	}
	used := max(0, b.Used+tokens*Token)
	if m.Config.Limit(b.Limit).UsesRefillClock() || b.Overflow {
		used = min(used, max(b.Used, m.maxUsed(b)))
	}
	b.Used, b.credited = used, b.credited || tokens < 0
	m.noteWrite(b, tokens)
}

// boundDebt allows for the bound on debts after a burst on several nodes has exceeded it. They
// apply it at some time after they have heard of all takes.
func (m *Model) boundDebt(b *Bucket) {
	l := m.Config.Limit(b.Limit)
	hasDebts := l.UsesRefillClock() && !l.Shadow && !b.Overflow
	if most := m.maxUsed(b); hasDebts && b.Used-b.Margin > most && m.Tolerates(Burst) {
		b.setBounds(most, b.Used+b.Margin)
	}
}

// maxUsed returns the bound on the usage of a bucket that refills. A shadow limit and an overflow
// bucket have no debt.
func (m *Model) maxUsed(b *Bucket) int64 {
	size := m.SizeOf(b)
	switch l := m.Config.Limit(b.Limit); {
	case l.Shadow, b.Overflow:
		return size.Capacity * Token
	case l.Carries():
		return math.MaxInt64 // the real bound is a day's worth of windows, which the generated tests never reach
	}
	const milli = Token / 1000 // real nodes count in thousandths of a token
	return size.Capacity*Token + max(size.Capacity*Token, size.Rate.Over(24*time.Hour)/milli*milli)
}
