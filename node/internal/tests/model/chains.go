package model

import (
	"slices"
	"time"
)

// Chain returns a limit and the quotas that are spent after it.
func (c Config) Chain(l Limit) []Limit {
	if l.Then == "" {
		return []Limit{l}
	}
	return append([]Limit{l}, c.Chain(*c.Limit(l.Then))...)
}

// split divides a cost among balances in order. Whatever the balances cannot cover is added to the
// last share.
func split(cost int64, balances []int64) []int64 {
	shares := make([]int64, len(balances))
	for i, balance := range balances {
		shares[i] = min(cost, balance)
		cost -= shares[i]
	}
	shares[len(shares)-1] += cost
	return shares
}

// balance returns the tokens that a quota contributes to a chain.
func (m *Model) balance(b *Bucket) int64 {
	return max(0, m.SizeOf(b).Capacity+m.ToppedUp(b)-b.Used/Token)
}

// splitsByConfirmed reports whether estimates are ignored when the usage of a chain is split. That
// needs the usage of ended windows.
func splitsByConfirmed(chain []Limit) bool {
	return len(chain) > 1 && !slices.ContainsFunc(chain, func(l Limit) bool { return l.Window != "lifetime" && !l.KeepsPrevious() })
}

// estimated returns the open estimates in one quota of a chain that do not decide which quota pays.
func (m *Model) estimated(chain []Limit, b *Bucket) int64 {
	if !splitsByConfirmed(chain) || b.Overflow {
		return 0
	}
	return m.Reserved(b)
}

// confirmedBalance is balance without the open estimates, plus the given tokens.
func (m *Model) confirmedBalance(chain []Limit, b *Bucket, more int64) int64 {
	return max(0, m.SizeOf(b).Capacity+m.ToppedUp(b)-b.Used/Token+m.estimated(chain, b)+more)
}

// judgeChain turns the verdict of a chain's first quota into that of the whole chain.
func (m *Model) judgeChain(r Request, first Verdict, earlier []Verdict) Verdict {
	if first.Outcome > ExceedsCapacity {
		return first
	}
	v := Verdict{Limit: first.Limit, Bucket: first.Bucket, Report: first.Report, Cost: first.Cost}
	var balances []int64
	prepaid := false
	chain := m.Config.Chain(first.Limit)
	isEstimate := r.Reserve && (first.Limit.Name == r.Target || first.Limit.Counts != "")
	for _, l := range chain {
		q := m.judge(r, l, earlier)
		held := m.estimated(chain, &q.Bucket) * Token
		v.Capacity += q.Capacity
		v.ToppedUp += q.ToppedUp
		v.Level += max(-held, q.Level)
		if isEstimate {
			held = 0
		}
		v.Shares = append(v.Shares, q)
		balances = append(balances, max(0, q.Level+held)/Token)
		prepaid = prepaid || q.Capacity == 0
	}
	v.Level = max(0, v.Level)
	switch need := max(1, v.Cost); {
	case first.Exempt:
		v.Exempt, v.Shares = true, nil
		return v
	case need > v.Effective() && !prepaid:
		v.Outcome = ExceedsCapacity
	case need*Token > v.Level:
		v.Outcome = RateLimited
	}
	v = m.holdRoom(v, r.Keys, earlier)
	for i, share := range split(v.Cost, balances) {
		v.Shares[i].Cost, v.Shares[i].Outcome = share, v.Outcome
	}
	return v
}

// ByQuota replaces the verdict of each spending chain that allows its request with one verdict per
// quota. A chain that denies keeps its single verdict, which is attributed to its first quota.
func ByQuota(verdicts []Verdict) (all []Verdict) {
	for _, v := range verdicts {
		if v.Shares != nil && v.Outcome == Allowed {
			all = append(all, v.Shares...)
		} else {
			all = append(all, v)
		}
	}
	return all
}

// Spent returns what an allowed decision takes from the quotas of its chains, without zeros.
func (d *Decision) Spent() map[string]int64 {
	spent := map[string]int64{}
	for _, v := range d.Verdicts {
		for _, q := range v.Shares {
			if d.Outcome == Allowed && q.Cost > 0 {
				spent[q.Limit.Name] += q.Cost
			}
		}
	}
	return spent
}

func (m *Model) chargeChain(first Limit, keys Keys, cost int64) {
	chain := m.Config.Chain(first)
	var balances []int64
	for _, l := range chain {
		balances = append(balances, m.confirmedBalance(chain, m.Lookup(l, keys), 0))
	}
	for i, share := range split(cost, balances) {
		m.adjust(m.Lookup(chain[i], keys), share)
	}
}

// usageByPart returns what each part of a reservation pays at its settlement. See divide for the
// second result.
func (m *Model) usageByPart(res Reservation, used map[string]int64) (usage, before []int64) {
	for len(usage) < len(res.Parts) {
		parts := res.Parts[len(usage):]
		if first := parts[0]; first.followers > 0 && !first.Erased {
			shares, ended := m.divide(parts[:1+first.followers], res.Expired, first.usage(used))
			usage, before = append(usage, shares...), append(before, ended...)
		} else {
			usage, before = append(usage, first.usage(used)), append(before, -1)
		}
	}
	return usage, before
}

// divide splits the usage of a chain's reservation among its quotas, as a charge would. If any
// share was reset or set aside, the usage first goes to each quota up to its share of the estimate.
// If a window has ended, the usage up to the whole estimate is split by the balances of that
// window. before is the part of each quota's usage that counts there, or -1 if its window has not
// ended.
func (m *Model) divide(parts []Part, expired bool, used int64) (usage, before []int64) {
	var chain []Limit
	if l := m.Config.Limit(parts[0].Bucket.Limit); l != nil {
		chain = m.Config.Chain(*l)
	}
	isPast := func(p Part) bool { return p.Estimate > 0 && (p.cleared || m.WindowEnded(p)) }
	hasEnded := func(p Part) bool { return splitsByConfirmed(chain) && m.isInPrevious(p) }
	reservedFirst, anyEnded := slices.ContainsFunc(parts, isPast), slices.ContainsFunc(parts, hasEnded)
	m.reach(ChainSettledLate, reservedFirst)
	var withinEstimate int64
	for _, p := range parts {
		withinEstimate = min(used, withinEstimate+p.Estimate)
	}
	usage, before = make([]int64, len(parts)), slices.Repeat([]int64{-1}, len(parts))
	balances := make([]int64, len(parts))
	for i, p := range parts {
		held, past := p.Estimate, int64(0)
		if isPast(p) {
			past = p.Estimate
		}
		if expired || isPast(p) {
			held = 0
		}
		balances[i] = m.balance(m.bucketOf(p.own())) + held
		if splitsByConfirmed(chain) {
			balances[i] = m.confirmedBalance(chain, m.bucketOf(p.own()), held)
		} else if rest := chain[min(i, len(chain)):]; splitsByConfirmed(rest) {
			balances[i] = min(balances[i], m.confirmedBalance(rest, m.bucketOf(p.own()), held))
		}
		switch {
		case hasEnded(p):
			usage[i] = min(withinEstimate, m.previousBalance(p, expired))
			before[i], past = usage[i], usage[i]
		case anyEnded:
			usage[i] = min(withinEstimate, past+balances[i])
		case reservedFirst:
			usage[i] = min(withinEstimate, past+min(held, balances[i]))
		}
		withinEstimate -= usage[i]
		used -= usage[i]
		balances[i] -= max(0, usage[i]-past)
	}
	for i, share := range split(used, balances) {
		usage[i] += share
		m.reach(ChainSettledOnward, i > 0 && usage[i] > parts[i].Estimate)
	}
	return usage, before
}

// isInPrevious reports whether a part was reserved in the window before the current one, and that
// window is kept.
func (m *Model) isInPrevious(p Part) bool {
	l := m.Config.Limit(p.Bucket.Limit)
	wasReset := p.cleared && p.Estimate > 0
	if l == nil || !l.KeepsPrevious() || p.Bucket.Overflow || wasReset {
		return false
	}
	return m.WindowEnded(p) && l.shows(p.counted, m.Now)
}

// previousBalance returns what confirmed usage has left of the previous window of a part that is
// being settled.
func (m *Model) previousBalance(p Part, expired bool) int64 {
	b := m.bucketOf(p)
	balance := m.SizeOf(b).Capacity + m.ToppedUpBefore(b) - b.Previous/Token
	balance += m.estimatedBefore(p.Bucket, append([]Reservation{{Parts: []Part{p}, Expired: expired}}, m.Reservations...))
	return max(0, balance)
}

// restByPart returns the estimates that a renewal keeps. Usage is subtracted from the shares of a
// chain in order. A share that is no longer held is reserved again, and whatever does not fit in
// its quota moves to later quotas.
func (m *Model) restByPart(res Reservation, used map[string]int64) []int64 {
	rest := make([]int64, len(res.Parts))
	for i := 0; i < len(res.Parts); i += 1 + res.Parts[i].followers {
		n, unassigned := res.Parts[i].usage(used), int64(0)
		for k, p := range res.Parts[i:][:1+res.Parts[i].followers] {
			rest[i+k], n = max(0, p.Estimate-n), max(0, n-p.Estimate)
			if (res.Expired || p.cleared || m.WindowEnded(p)) && !m.staysAside(p) {
				rest[i+k], unassigned = 0, unassigned+rest[i+k]
			}
			fits := unassigned
			if k < res.Parts[i].followers && fits > 0 && !p.Erased {
				fits = min(fits, m.balance(m.bucketOf(p.own())))
			}
			rest[i+k], unassigned = rest[i+k]+fits, unassigned-fits
		}
	}
	return rest
}

// waitForChain is waitForTokens for a chain. As for one quota, it is the earlier of two times: when
// new windows and the ends of overrides make the cost fit, and when expiring reservations do.
func (m *Model) waitForChain(v Verdict) (least, most time.Duration) {
	fits := m.untilChainFits(v)
	least = min(fits, m.untilChainRefunded(v, func(r Reservation) time.Time { return r.ExpiresFrom }))
	most = min(fits, m.untilChainRefunded(v, func(r Reservation) time.Time { return r.ExpiredBy }))
	slack := m.Slack(RefillTicks, ticks)
	if slices.ContainsFunc(v.Shares, func(q Verdict) bool { return m.overrideEndsWithin(&q.Bucket, most) }) {
		slack = m.Slack(WholeSeconds, lockTolerance)
	}
	if least != Never {
		least -= slack
	}
	return least, min(most, Never-slack) + slack
}

func (m *Model) untilChainFits(v Verdict) time.Duration {
	later := m.Clone()
	later.Tally, later.Reservations = NewTally(), nil
	chain := m.Config.Chain(v.Limit)
	for _, q := range v.Shares {
		later.buckets[q.Bucket.BucketID].Used = q.Effective()*Token - q.Level
	}
	for {
		next, total := later.nextOverrideEnd(), int64(0)
		for _, q := range v.Shares {
			b, held := later.buckets[q.Bucket.BucketID], m.estimated(chain, &q.Bucket)
			if !q.Limit.windowEnd(m.Now).IsZero() && !q.Limit.windowEnd(m.Now).After(later.Now) {
				held = 0
			}
			total += later.confirmedBalance(chain, b, held) - held
			if end := q.Limit.windowEnd(m.Now); end.After(later.Now) && (next.IsZero() || end.Before(next)) {
				next = end
			}
		}
		switch {
		case total >= max(1, v.Cost):
			return later.Now.Sub(m.Now)
		case next.IsZero():
			return Never
		}
		later.Advance(next)
	}
}

func (m *Model) untilChainRefunded(v Verdict, end func(Reservation) time.Time) time.Duration {
	shares, held := slices.Clone(v.Shares), make([]int64, len(v.Shares))
	for i := range shares {
		held[i] = m.estimated(m.Config.Chain(v.Limit), &shares[i].Bucket) * Token
	}
	for _, res := range slices.SortedFunc(slices.Values(m.Reservations), func(a, b Reservation) int { return end(a).Compare(end(b)) }) {
		var total int64
		for i := range shares {
			q := &shares[i]
			refund := m.heldBy(res, &q.Bucket) * Token
			q.Level, held[i] = min(q.Effective()*Token, q.Level+refund), max(0, held[i]-refund)
			total += max(-held[i], q.Level)
		}
		if total >= max(1, v.Cost)*Token {
			return end(res).Sub(m.Now)
		}
	}
	return Never
}
