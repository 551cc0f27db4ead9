package model

import (
	"slices"
	"time"
)

// A sliding window is modeled as an exact log of takes. A take certainly counts for one window, and
// certainly does not after 33/32 of one. That span is the documented behavior, so it is not a
// Limitation.
//
// Bucket.Used and Bucket.Margin hold a token bucket that refills one capacity per window. That
// bucket repays debts, and takes over if an edit gives the limit a refill rate instead. While the
// takes stay within the capacity, its usage never exceeds the log's, so the model consults it only
// while Bucket.mayOwe is set.

// slidingRetryMargin is the most that a sliding window adds to Retry-After.
const slidingRetryMargin = 60 * time.Millisecond

// loggedTake holds the tokens that a key took from a sliding window at one moment.
type loggedTake struct {
	at          time.Time
	least, most int64         // bounds on the tokens that have not been given back, in units of Token
	cell        time.Duration // real nodes group takes into time slices (cells) of this width
}

// countsUntil returns the time before which the take certainly counts in a window of the given length.
func (t loggedTake) countsUntil(window time.Duration) time.Time { return t.at.Add(window) }

// goneBy returns the time after which the take certainly does not count.
func (t loggedTake) goneBy(window time.Duration) time.Time { return t.at.Add(window + t.cell) }

// editLog applies edit to every take. It replaces the slice, because copies of the bucket share it.
func (b *Bucket) editLog(edit func(*loggedTake)) {
	b.log = slices.Clone(b.log)
	for i := range b.log {
		edit(&b.log[i])
	}
}

// slidingRate returns the rate at which a sliding window repays a debt. It is 0 for an unlimited
// capacity, which has no debts.
func slidingRate(capacity int64, window time.Duration) Rate {
	if capacity == Unlimited {
		return 0
	}
	return Per(max(1, capacity), window)
}

// logged returns bounds on the tokens in a bucket's window.
func (m *Model) logged(b *Bucket) (least, most int64) {
	window := m.Config.Limit(b.Limit).Sliding
	for _, t := range b.log {
		if m.Now.Before(t.countsUntil(window)) {
			least += t.least
		}
		if !m.Now.After(t.goneBy(window)) {
			most += t.most
		}
	}
	return least, most
}

// Visible returns a copy of a bucket whose Used and Margin are those that a client sees. That
// differs from b only for a sliding window.
func (m *Model) Visible(b *Bucket) Bucket {
	visible := *b
	if m.Config.Limit(b.Limit).Sliding == 0 {
		return visible
	}
	least, most := m.logged(b)
	if b.mayOwe {
		least, most = max(least, b.Used-b.Margin), max(most, b.Used+b.Margin)
	}
	visible.setBounds(least, most)
	return visible
}

// logTake records a take or a charge, in units of Token. It does nothing unless the limit is a
// sliding window.
func (m *Model) logTake(b *Bucket, least, most int64) {
	window := m.Config.Limit(b.Limit).Sliding
	if window == 0 || most == 0 {
		return
	}
	t := loggedTake{at: m.Now, least: least, most: most, cell: window / 32}
	b.log = append(slices.Clip(b.log), t)
	_, logged := m.logged(b)
	b.mayOwe = b.mayOwe || logged > m.SizeOf(b).Capacity*Token
}

// slide moves the takes that have left the window at m.Now to b.left. The parameter passed is the
// time since the last call.
func (m *Model) slide(b *Bucket, passed time.Duration) {
	window := m.Config.Limit(b.Limit).Sliding
	if window == 0 {
		return
	}
	for len(b.log) > 0 && m.Now.After(b.log[0].goneBy(window)) {
		b.left, b.log = append(slices.Clip(b.left), b.log[0]), b.log[1:]
	}
	if m.SizeOf(b).Capacity == Unlimited && passed > 0 {
		b.Used, b.Margin = 0, 0
	}
	b.mayOwe = b.mayOwe && b.Used+b.Margin > 0
}

// undoNewest removes usage from the log, starting with the newest take. The parameters least and
// most bound the amount, in units of Token.
func (b *Bucket) undoNewest(least, most int64) {
	b.log = slices.Clone(b.log)
	for i := len(b.log) - 1; i >= 0; i-- {
		t := &b.log[i]
		t.least, most = max(0, t.least-most), max(0, most-t.least)
		t.most, least = max(0, t.most-least), max(0, least-t.most)
	}
}

// chargeSliding counts a charge from now on, up to the bound on debts.
func (m *Model) chargeSliding(b *Bucket, amount int64) {
	bounded, bound := *b, m.maxUsed(b) // debt is capped as for a token bucket
	if m.Config.Limit(b.Limit).Shadow {
		bounded = m.Visible(b)
	}
	least := min(amount, max(0, bound-bounded.Used-bounded.Margin))
	most := min(amount, max(0, bound-bounded.Used+bounded.Margin))
	b.Used, b.Margin = b.Used+(least+most)/2, b.Margin+(most-least+1)/2
	m.logTake(b, least, most)
	m.reach(SlidingDebt, b.Used > m.SizeOf(b).Capacity*Token)
}

// refundSliding returns an amount to the take that was made at the given time, if that take is
// still in the window.
func (m *Model) refundSliding(b *Bucket, window time.Duration, amount int64, made time.Time) {
	var own loggedTake // the sum of the takes at that time
	for _, t := range b.log {
		if t.at.Equal(made) {
			t.least, t.most = t.least+own.least, t.most+own.most
			own = t
		}
	}
	m.reach(SlidingRefundedOlder, own.least > 0 && b.log[len(b.log)-1].at.Sub(made) > own.cell)
	m.reach(SlidingRefundedLate, m.Now.Sub(made) > window+window/32)

	certain := min(amount, own.least)
	if !m.Now.Before(own.countsUntil(window)) {
		certain = 0
	}
	// Real nodes keep one sum per time slice (cell), so a refund above what is left of the take may
	// reduce other takes in that slice.
	fromMost := certain
	fromLeast := amount
	rest := amount - certain
	b.editLog(func(t *loggedTake) {
		switch {
		case t.at.Equal(made):
			t.most, fromMost = max(0, t.most-fromMost), max(0, fromMost-t.most)
			t.least, fromLeast = max(0, t.least-fromLeast), max(0, fromLeast-t.least)
		case t.at.Sub(made).Abs() <= t.cell:
			t.least = max(0, t.least-rest)
		}
	})
	b.setBounds(max(0, b.Used-b.Margin-amount), max(0, b.Used+b.Margin-certain))
	b.written, b.credited = true, true
}

// adaptLog applies an edit of a bucket's limit. The parameter was is the length of its sliding
// window before the edit, or 0.
func (m *Model) adaptLog(b *Bucket, was time.Duration) {
	window := m.Config.Limit(b.Limit).Sliding
	if window == was {
		return
	}
	m.reach(SlidingEdited, b.Used > 0 || was > 0 && len(b.log) > 0)
	// A take that had left the old window may count in a longer one, because a snapshot can still
	// have it.
	b.log = slices.Concat(b.left, b.log)
	b.left = nil
	b.mayOwe = true
	b.editLog(func(t *loggedTake) {
		t.cell = max(t.cell, window/32)
		if window == 0 || !m.Now.Before(t.countsUntil(was)) {
			t.least = 0
		}
	})
}

// keepOnlyDebt adapts Bucket.Used when the capacity or length of a sliding window changes. The log
// already has the takes, so Used keeps only the debt, which is the usage above the former capacity.
// If the parameter certain is false, the margin also allows for all of the usage being kept.
func (m *Model) keepOnlyDebt(b *Bucket, former int64, certain bool) {
	least, most := max(0, b.Used-b.Margin-former*Token), b.Used+b.Margin
	if certain {
		most = max(0, most-former*Token)
	}
	b.setBounds(min(least, m.maxUsed(b)), min(most, m.maxUsed(b)))
}

// setBounds sets Used and Margin to cover the range between the two given bounds.
func (b *Bucket) setBounds(least, most int64) { b.Used, b.Margin = (least+most)/2, (most-least+1)/2 }

// LoseTake records that a crash has lost the last take of a sliding window. The parameter without
// is the bucket in a copy of the model that never had the take.
func (b *Bucket) LoseTake(without *Bucket) {
	b.Used = without.Used
	b.Margin = max(b.Margin, without.Margin)
	b.Unknown = b.Unknown || without.Unknown
	b.log, b.left = without.log, without.left
}

// resumeSliding continues an Unknown sliding window from its usage. The times of the takes are not
// known, so they may leave at any moment.
func (m *Model) resumeSliding(b *Bucket, used int64) {
	b.log = nil
	b.Used = used
	b.Margin = 0
	b.Unknown = false
	b.mayOwe = used > 0
	m.logTake(b, 0, used)
	if used > 0 {
		b.mayHaveRefilled(m.SizeOf(b).Rate)
	}
}

// waitForSliding is waitForTokens for a sliding window. It gives no bounds if the usage is Unknown,
// if an override ends during the wait, or if the takes of one request exceed the capacity together.
func (m *Model) waitForSliding(v Verdict) (least, most time.Duration) {
	b := m.buckets[v.Bucket.BucketID]
	if v.Bucket.Unknown {
		return 0, Never
	}
	// Earlier takes of the same request need room as well.
	need := max(1, v.Cost)*Token + v.Effective()*Token - v.Level - v.Bucket.Used
	least, most = m.untilSlides(v, need)
	if need > max(1, v.Cost)*Token && (v.AfterUnsure || need > v.Capacity*Token) {
		return 0, Never
	}
	if need <= v.Capacity*Token {
		lacking := max(1, v.Bucket.Used-v.Bucket.Margin+need-v.Capacity*Token)
		least = min(least, m.untilRefunded(v, lacking, func(r Reservation) time.Time { return r.ExpiresFrom }))
	}
	if m.overrideEndsWithin(b, most) {
		return 0, Never
	}
	return least, most
}

// untilSlides returns bounds on the time until enough takes have left the window, and enough debt
// is repaid, for the parameter need, in units of Token, to fit.
func (m *Model) untilSlides(v Verdict, need int64) (least, most time.Duration) {
	b, room := v.Bucket, v.Capacity*Token-need
	if room < 0 {
		return Never, Never
	}
	var newerLeast, newerMost int64
	for _, t := range slices.Backward(b.log) {
		newerLeast, newerMost = newerLeast+t.least, newerMost+t.most
		if newerLeast > room {
			least = max(least, t.countsUntil(v.Limit.Sliding).Sub(m.Now))
		}
		if newerMost > room {
			most = max(most, t.goneBy(v.Limit.Sliding).Sub(m.Now))
		}
	}
	if rate := m.SizeOf(&b).Rate; b.mayOwe && rate > 0 {
		owed, slack := v.stored, m.Slack(RefillTicks, rate.timeFor(rate.Tolerance()))
		least = max(least, rate.timeFor(owed.Used-owed.Margin-room)-slack)
		most = max(most, rate.timeFor(owed.Used+owed.Margin-room)+slack)
	}
	return least, most + slidingRetryMargin
}

// tallySliding records, for test coverage, which situations (see Feature) a decision on sliding
// windows has reached.
func (m *Model) tallySliding(d Decision) {
	for _, v := range d.Verdicts {
		if v.Limit.Sliding == 0 || v.Exempt {
			continue
		}
		denies := v.Outcome == RateLimited && !v.Unsure && len(v.Bucket.log) > 0
		m.reach(SlidingAllowed, d.Outcome == Allowed && v.takes())
		m.reach(SlidingDenied, denies && !v.Locked)
		m.reach(SlidingDeniedInGroup, denies && len(d.Verdicts) > 1)
		m.reach(SlidingDeniedInShadow, denies && v.Limit.Shadow)
		m.reach(SlidingDeniedStrictly, denies && v.Limit.Strict && !v.Limit.Shadow)
		m.reach(SlidingDeniedByAccount, denies && v.Capacity != v.Limit.Capacity)
		m.reach(SlidingLocked, v.Locked)
	}
}
