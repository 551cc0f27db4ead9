package model

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// Customer is a key's name and a value for it, as a caller sends it. The value of AddressKey may
// also be a network.
type Customer struct{ Name, Value string }

// String returns the normalized form, as in org=acme.
func (c Customer) String() string { return c.Name + "=" + normalize(c.Name, c.Value) }

// Account is what an operator has set for a customer.
type Account struct {
	Plan      string
	Blocked   bool
	BlockEnds time.Time       // zero if the block does not expire
	Overrides map[string]Size // by limit; never modified, so that copies can share it

	OverrideEnds map[string]time.Time // when overrides expire, by limit; never modified, like Overrides
}

// Change is a write to an account. Nil fields, and overrides that it does not list, are left unchanged.
type Change struct {
	Plan       *string
	Blocked    *bool
	BlockedFor time.Duration   // how long the block lasts; 0 means until it is lifted
	Overrides  map[string]Size // by limit

	OverridesFor time.Duration // how long the overrides last; 0 means until they are removed

	Replace bool // a temporary value replaces one that lasts longer
}

// NoOverride removes an override in a Change.
var NoOverride = Size{Capacity: Inherited}

// Account returns a customer's account, which is empty if nothing is set.
func (m *Model) Account(c Customer) Account { return m.accounts[c.String()] }

// IsValid reports whether the plan and the limits of a change exist, and suit the customer.
func (m *Model) IsValid(c Customer, change Change) bool {
	if change.Plan != nil && *change.Plan != "" {
		if _, exists := m.Config.Plans[*change.Plan]; !exists {
			return false
		}
	}
	for name, size := range change.Overrides {
		if l := m.Config.Limit(name); size != NoOverride && (l.Sized || !slices.Contains(l.Key, c.Name)) {
			return false
		}
	}
	return true
}

// Change applies a change that is valid, and does not shorten an override.
func (m *Model) Change(c Customer, change Change) {
	a := m.Account(c)
	if change.Plan != nil {
		a.Plan = *change.Plan
	}
	if change.Blocked != nil && !m.KeepsBlock(c, change) {
		a.Blocked, a.BlockEnds = *change.Blocked, time.Time{}
		if change.BlockedFor > 0 {
			a.BlockEnds = m.Now.Add(change.BlockedFor)
		}
	}
	overrides := map[string]Size{}
	maps.Copy(overrides, a.Overrides)
	a.OverrideEnds = m.overrideEndsAfter(a, change)
	for name, size := range change.Overrides {
		overrides[name] = size
		if size == NoOverride {
			delete(overrides, name)
		}
	}
	a.Overrides = overrides
	m.resize(func() { m.accounts[c.String()] = a })
}

// Clear removes a customer's plan, block and overrides.
func (m *Model) Clear(c Customer) {
	m.resize(func() { delete(m.accounts, c.String()) })
}

// Erase discards a customer's account, and its grants, usage, lockouts and reservations in all
// limits that count by its key.
func (m *Model) Erase(c Customer) {
	m.erased = append(slices.Clip(m.erased), c)
	delete(m.accounts, c.String())
	m.eraseLocks(c)
	m.eraseAside(c)
	for id, b := range m.buckets {
		if len(b.owners.former) > 0 {
			if m.erases(c, b, *m.Config.Limit(b.Limit)) {
				b.erase()
			}
			continue
		}
		if !m.belongsTo(b, c) {
			continue
		}
		b.erase()
		maps.DeleteFunc(m.grants, func(g GrantID, _ Grant) bool { return g.Bucket == id })
		m.eraseParts(id)
	}
}

// WasErased reports whether any part of a bucket's key has ever been erased.
func (m *Model) WasErased(b *Bucket) bool {
	return slices.ContainsFunc(m.erased, func(c Customer) bool { return m.belongsTo(b, c) })
}

func (m *Model) belongsTo(b *Bucket, c Customer) bool {
	return slices.ContainsFunc(m.customersOf(b), func(part Customer) bool { return part.String() == c.String() })
}

// resize calls the function change, which may alter the sizes of buckets, and adapts the buckets. A
// lower capacity creates no new debt on a limit that refills or whose window carries debts over.
// Other quotas keep their usage.
func (m *Model) resize(change func()) {
	before, config := map[*Bucket]Size{}, m.Config
	for _, b := range m.buckets {
		before[b] = m.SizeOf(b)
	}
	change()
	for b, was := range before {
		if rate := m.SizeOf(b).Rate; rate != was.Rate && b.Used+b.Margin > 0 && m.Tolerates(RefillTicks) {
			b.Margin += max(rate, was.Rate).Tolerance()
		}
		l, size := m.Config.Limit(b.Limit), m.SizeOf(b)
		m.adaptLog(b, config.Limit(b.Limit).Sliding)
		b.mayOwe = b.mayOwe || size != was
		if l.Sliding > 0 && config.Limit(b.Limit).Sliding > 0 && size != was {
			m.keepOnlyDebt(b, was.Capacity, size.Rate != was.Rate && len(b.log) > 0)
			continue
		}
		if l.UsesRefillClock() && (size.Capacity < was.Capacity || l.Shadow && !config.Limit(b.Limit).Shadow) {
			debt := max(0, b.Used-was.Capacity*Token)
			b.Used = min(b.Used, size.Capacity*Token+debt, m.maxUsed(b))
		}
		if size.Rate < was.Rate {
			b.Used = min(b.Used, m.maxUsed(b))
		}
	}
}

// MayHaveResizedApart records that a customer was changed during a partition. Each side has
// refilled and forgiven usage by the capacity and rate that it knew, so the real usage may be lower
// than the model's. The parameter before is a copy of the model from before the partition.
func (m *Model) MayHaveResizedApart(c Customer, before *Model) {
	for id, was := range before.buckets {
		if b := m.buckets[id]; m.Config.Limit(id.Limit).UsesRefillClock() && was.Used+was.Margin > 0 && m.belongsTo(b, c) && m.Tolerates(PartitionedAccount) {
			b.Used, b.Margin = was.Used, max(b.Margin, was.Margin)
			b.mayOwe = true
			b.mayHaveRefilled(m.SizeOf(b).Rate)
		}
	}
}

// MayHaveMissedRates records that accounts were changed while a node was away. Its peers refill a
// recent copy from that node at the present rate. The parameter before is a copy of the model from
// before the change.
func (m *Model) MayHaveMissedRates(before *Model) {
	const recent = 600 * time.Millisecond // the default of gossip.max_extrapolation
	for id, was := range before.buckets {
		b := m.buckets[id]
		if gain := m.SizeOf(b).Rate - before.SizeOf(was).Rate; gain > 0 && b.Used > 0 && m.Tolerates(MissedRate) {
			b.Margin += gain.Over(recent)
		}
	}
}

// customersOf returns the parts of a bucket's key.
func (m *Model) customersOf(b *Bucket) (customers []Customer) {
	if b.Overflow {
		return nil
	}
	for _, name := range m.Config.Limit(b.Limit).Key {
		customers = append(customers, Customer{name, b.Keys[name]})
	}
	return customers
}

// isBlocked reports whether any part of a bucket's key is a blocked customer, or an address in a
// blocked network.
func (m *Model) isBlocked(b *Bucket) bool {
	return slices.ContainsFunc(m.customersOf(b), func(c Customer) bool { return m.Account(c).Blocked || m.InBlockedNetwork(c) })
}

// InBlockedNetwork reports whether a customer is an address or a network within a larger network
// that is blocked.
func (m *Model) InBlockedNetwork(c Customer) bool {
	for name, a := range m.accounts {
		if network, ok := strings.CutPrefix(name, AddressKey+"="); ok && c.Name == AddressKey && a.Blocked {
			outer, inner := parseNetwork(network), parseNetwork(normalize(c.Name, c.Value))
			if outer.Bits() < inner.Bits() && outer.Contains(inner.Addr()) {
				return true
			}
		}
	}
	return false
}

// BlockEndsWithin reports whether a block may expire during the next d, or may not quite have
// expired yet.
func (m *Model) BlockEndsWithin(d time.Duration) bool {
	for _, a := range m.accounts {
		if !a.BlockEnds.IsZero() && a.BlockEnds.Sub(m.Now) < d+lockTolerance {
			return true
		}
	}
	return false
}

func (m *Model) expireBlocks() {
	for name, a := range m.accounts {
		if !a.BlockEnds.IsZero() && m.Now.Sub(a.BlockEnds) > lockTolerance {
			a.Blocked, a.BlockEnds = false, time.Time{}
			m.accounts[name] = a
		}
	}
}

// hasAccount reports whether a bucket has a grant, or any part of its key has a plan or an override.
func (m *Model) hasAccount(b *Bucket) bool {
	return m.ToppedUp(b) > 0 || slices.ContainsFunc(m.customersOf(b), func(c Customer) bool {
		return m.Account(c).Plan != "" || len(m.Account(c).Overrides) > 0
	})
}

// SizeOf returns the size that applies to a bucket unless the caller specifies one. The last part
// of the key that has an override, or a plan that mentions the limit, decides. What an override
// leaves out comes from the plan that would apply without it.
func (m *Model) SizeOf(b *Bucket) Size {
	l := m.Config.Limit(b.Limit)
	size, override := Size{l.Capacity, cmp.Or(b.Rate, l.Rate)}, NoOverride
	if b.Overflow {
		return l.Size // an overflow bucket is shared by callers with any rate
	}
	if l.Sized {
		return size // ignore overrides that were set before the limit got sized_by: caller
	}
	for _, c := range slices.Backward(m.customersOf(b)) {
		a := m.Account(c)
		if own, ok := a.Overrides[l.Name]; ok && override == NoOverride {
			override = own
		}
		if plan, ok := m.Config.Plans[a.Plan][l.Name]; ok {
			size = size.with(plan)
			break
		}
	}
	if l.Rate == 0 {
		override.Rate = 0
	}
	size = size.with(override)
	if l.Sliding > 0 {
		size.Rate = slidingRate(size.Capacity, l.Sliding)
	}
	return size
}

// with returns a copy of s in which each field that is set in the parameter other has that value.
func (s Size) with(other Size) Size {
	if other.Capacity != Inherited {
		s.Capacity = other.Capacity
	}
	s.Rate = cmp.Or(other.Rate, s.Rate)
	return s
}
