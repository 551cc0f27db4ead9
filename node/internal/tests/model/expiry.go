package model

import (
	"maps"
	"slices"
	"time"
)

// overrideEndsAfter returns the expiries of an account after a change. A new override replaces the
// old one's expiry.
func (m *Model) overrideEndsAfter(a Account, change Change) map[string]time.Time {
	ends := map[string]time.Time{}
	maps.Copy(ends, a.OverrideEnds)
	for name, size := range change.Overrides {
		delete(ends, name)
		if size != NoOverride && change.OverridesFor > 0 {
			ends[name] = m.Now.Add(change.OverridesFor)
		}
	}
	return ends
}

// outlasts reports whether a value that ends at a time, or never, lasts longer than a new one.
func (m *Model) outlasts(end time.Time, lasts time.Duration) bool {
	return lasts > 0 && (end.IsZero() || end.After(m.Now.Add(lasts+time.Second)))
}

// KeepsBlock reports whether a change leaves the customer's block, because that lasts longer.
func (m *Model) KeepsBlock(c Customer, change Change) bool {
	a := m.Account(c)
	return !change.Replace && a.Blocked && m.outlasts(a.BlockEnds, change.BlockedFor)
}

// ShortensOverride reports whether a change is rejected, because an override lasts longer.
func (m *Model) ShortensOverride(c Customer, change Change) bool {
	a := m.Account(c)
	for name, size := range change.Overrides {
		_, exists := a.Overrides[name]
		if exists && size != NoOverride && m.outlasts(a.OverrideEnds[name], change.OverridesFor) {
			return !change.Replace
		}
	}
	return false
}

// EndsTooClose reports whether the nodes' clocks decide if a change is shorter than what it replaces.
func (m *Model) EndsTooClose(c Customer, change Change) bool {
	isClose := func(end time.Time, lasts time.Duration) bool {
		return end.Sub(m.Now.Add(lasts+time.Second)).Abs() < time.Second
	}
	a := m.Account(c)
	for name := range change.Overrides {
		if isClose(a.OverrideEnds[name], change.OverridesFor) {
			return true
		}
	}
	return isClose(a.BlockEnds, change.BlockedFor)
}

// nextOverrideEnd returns the earliest expiry of any override, or the zero time.
func (m *Model) nextOverrideEnd() (next time.Time) {
	for _, a := range m.accounts {
		for _, end := range a.OverrideEnds {
			if next.IsZero() || end.Before(next) {
				next = end
			}
		}
	}
	return next
}

// OverrideEndsWithin reports whether an override may expire during the next d, or may not quite
// have expired yet.
func (m *Model) OverrideEndsWithin(d time.Duration) bool {
	next := m.nextOverrideEnd()
	return m.Now.Before(m.unsettledUntil) || !next.IsZero() && next.Sub(m.Now) < d+lockTolerance
}

// overrideEndsWithin reports whether an override of a bucket expires during the next d.
func (m *Model) overrideEndsWithin(b *Bucket, d time.Duration) bool {
	return slices.ContainsFunc(m.customersOf(b), func(c Customer) bool {
		end, expires := m.Account(c).OverrideEnds[b.Limit]
		return expires && end.Sub(m.Now) < d
	})
}

// hasTwoExpiringOverrides reports whether several parts of a verdict's key have a temporary
// override for one limit of its chain.
func (m *Model) hasTwoExpiringOverrides(v Verdict) bool {
	return slices.ContainsFunc(m.Config.Chain(v.Limit), func(l Limit) bool {
		isPermanent := func(c Customer) bool { return m.Account(c).OverrideEnds[l.Name].IsZero() }
		return len(slices.DeleteFunc(m.customersOf(&v.Bucket), isPermanent)) > 1
	})
}

// withNextOverridesPermanent returns a copy of the model without the expiry of the overrides that
// outlast the one that applies to a verdict now.
func (m *Model) withNextOverridesPermanent(v Verdict) *Model {
	c := m.Clone()
	for _, l := range m.Config.Chain(v.Limit) {
		var first time.Time
		for _, customer := range slices.Backward(m.customersOf(&v.Bucket)) {
			a := c.Account(customer)
			end := a.OverrideEnds[l.Name]
			if first.IsZero() {
				first = end
			} else if end.After(first) {
				a.OverrideEnds = maps.Clone(a.OverrideEnds)
				delete(a.OverrideEnds, l.Name)
				c.accounts[customer.String()] = a
			}
		}
	}
	return c
}

// endOverrides removes the overrides that are due, as an operator would.
func (m *Model) endOverrides() {
	m.unsettledUntil = latest(m.unsettledUntil, m.Now.Add(2*lockTolerance))
	used := map[*Bucket]int64{}
	for _, b := range m.buckets {
		if !m.overrideEndsWithin(b, 1) {
			continue
		}
		used[b] = b.Used
		m.reach(OverrideEndsLocked, m.Now.Before(m.LockOf(b).AtLeast))
	}
	m.resize(func() {
		for customer, a := range m.accounts {
			a.Overrides, a.OverrideEnds = maps.Clone(a.Overrides), maps.Clone(a.OverrideEnds)
			for name, end := range a.OverrideEnds {
				if end.After(m.Now) {
					continue
				}
				delete(a.Overrides, name)
				delete(a.OverrideEnds, name)
				if slices.ContainsFunc(m.Config.Limits, func(l Limit) bool { return l.Name == name && l.Carries() }) {
					m.unsettledUntil = latest(m.unsettledUntil, m.Now.Add(time.Minute/2)) // nodes may adapt until the short window ends
				}
			}
			m.accounts[customer] = a
		}
	})
	for b, was := range used {
		if debt := b.Used - m.SizeOf(b).Capacity*Token; debt > 0 && m.Config.Limit(b.Limit).UsesRefillClock() && m.Tolerates(OverrideDebt) {
			b.Used, b.Margin = b.Used-debt/2, b.Margin+(debt+1)/2
			b.mayCancel = true
		}
		m.reach(OverrideEndsAbove, was > m.SizeOf(b).Capacity*Token)
	}
}
