package model

import (
	"cmp"
	"maps"
	"slices"
)

// Customer is a key's name and a value for it, as a caller sends that.
type Customer struct{ Name, Value string }

// String returns the normalized form, as in org=acme.
func (c Customer) String() string { return c.Name + "=" + normalize(c.Name, c.Value) }

// Account is what an operator has set for a customer.
type Account struct {
	Plan      string
	Blocked   bool
	Overrides map[string]Size // by limit; a field that is 0 comes from the plan. Never modified, so that copies can share it
}

// Change is a write to an account. What it does not name stays as it is.
type Change struct {
	Plan      *string
	Blocked   *bool
	Overrides map[string]Size // by limit; the zero Size removes an override
}

// Account returns a customer's account, which is empty if nothing is set.
func (m *Model) Account(c Customer) Account { return m.accounts[c.String()] }

// Change applies a change. It reports false, and applies nothing, if any part of the change is invalid.
func (m *Model) Change(c Customer, change Change) bool {
	a := m.Account(c)
	if change.Plan != nil {
		if _, exists := m.Config.Plans[*change.Plan]; !exists && *change.Plan != "" {
			return false
		}
		a.Plan = *change.Plan
	}
	if change.Blocked != nil {
		a.Blocked = *change.Blocked
	}
	overrides := map[string]Size{}
	maps.Copy(overrides, a.Overrides)
	for name, size := range change.Overrides {
		switch l := m.Config.Limit(name); {
		case size == Size{}:
			delete(overrides, name)
		case l.Sized, !slices.Contains(l.Key, c.Name):
			return false
		default:
			overrides[name] = size
		}
	}
	a.Overrides = overrides
	m.resize(func() { m.accounts[c.String()] = a })
	return true
}

// Clear removes a customer's plan, block and overrides.
func (m *Model) Clear(c Customer) {
	m.resize(func() { delete(m.accounts, c.String()) })
}

// Erase discards a customer's account, and its grants, usage and reservations in all limits that count by its key.
func (m *Model) Erase(c Customer) {
	delete(m.accounts, c.String())
	for id, b := range m.buckets {
		same := func(other Customer) bool { return other.String() == c.String() }
		if !slices.ContainsFunc(m.customersOf(b), same) {
			continue
		}
		*b = Bucket{BucketID: id, Keys: b.Keys}
		maps.DeleteFunc(m.grants, func(g GrantID, _ Grant) bool { return g.Bucket == id })
		m.eraseParts(id)
	}
}

// Reload replaces the config. The limits must keep their names, keys and windows.
func (m *Model) Reload(cfg Config) {
	for _, b := range m.buckets {
		if was, l := m.Config.Limit(b.Limit), cfg.Limit(b.Limit); l.PerMinute > 0 && l.OnPartition != was.OnPartition {
			b.startAnew(was.OnPartition, l.OnPartition)
		}
	}
	m.resize(func() { m.Config = cfg })
}

// startAnew empties a bucket that refills, because on_partition has changed. It is not specified whether usage comes back with
// an earlier value of the setting.
func (b *Bucket) startAnew(from, to string) {
	if b.Used+b.Margin > 0 {
		b.usedUnder = append(slices.Clone(b.usedUnder), from)
	}
	b.Used, b.Margin, b.Unknown = 0, 0, b.Unknown || slices.Contains(b.usedUnder, to)
}

// resize makes a change that may lower capacities. That creates no new debt on a limit that refills. A quota keeps its usage.
func (m *Model) resize(change func()) {
	before := map[*Bucket]Size{}
	for _, b := range m.buckets {
		before[b] = m.SizeOf(b)
	}
	change()
	for b, was := range before {
		if size := m.SizeOf(b); size.PerMinute > 0 && size.Capacity < was.Capacity {
			debt := max(0, b.Used-was.Capacity*Token)
			b.Used = min(b.Used, size.Capacity*Token+debt, m.maxUsed(b))
		}
	}
}

// customersOf returns the parts of a bucket's key.
func (m *Model) customersOf(b *Bucket) (customers []Customer) {
	for _, name := range m.Config.Limit(b.Limit).Key {
		customers = append(customers, Customer{name, b.Keys[name]})
	}
	return customers
}

// isBlocked reports whether any part of a bucket's key is a blocked customer.
func (m *Model) isBlocked(b *Bucket) bool {
	return slices.ContainsFunc(m.customersOf(b), func(c Customer) bool { return m.Account(c).Blocked })
}

// hasAccount reports whether a bucket has a grant, or any part of its key has a plan or an override.
func (m *Model) hasAccount(b *Bucket) bool {
	return m.ToppedUp(b) > 0 || slices.ContainsFunc(m.customersOf(b), func(c Customer) bool {
		return m.Account(c).Plan != "" || len(m.Account(c).Overrides) > 0
	})
}

// SizeOf returns the size that applies to a bucket unless the caller brings one. The last part of the key that has an override,
// or a plan that mentions the limit, decides. What an override leaves out comes from the plan that would apply without it.
func (m *Model) SizeOf(b *Bucket) Size {
	l := m.Config.Limit(b.Limit)
	var override, plan Size
	for _, c := range slices.Backward(m.customersOf(b)) {
		a := m.Account(c)
		override = cmp.Or(override, a.Overrides[l.Name])
		if plan = m.Config.Plans[a.Plan][l.Name]; plan != (Size{}) {
			break
		}
	}
	return Size{cmp.Or(override.Capacity, plan.Capacity, l.Capacity), cmp.Or(override.PerMinute, plan.PerMinute, b.PerMinute, l.PerMinute)}
}
