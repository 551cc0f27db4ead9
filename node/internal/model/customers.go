package model

import (
	"cmp"
	"slices"
)

// SetBlocked blocks or unblocks the customer whose key has this name and value.
func (m *Model) SetBlocked(name, value string, blocked bool) {
	m.blocked[customer(name, value)] = blocked
}

// SetPlan gives a customer a plan, or with "" removes it.
func (m *Model) SetPlan(name, value, plan string) {
	m.resize(func() { m.plans[customer(name, value)] = plan })
}

// Reload replaces the config. The limits must keep their names, keys and windows.
func (m *Model) Reload(cfg Config) {
	m.resize(func() { m.Config = cfg })
}

// resize makes a change that may lower capacities. That creates no new debt on a limit that refills. A quota keeps its usage.
func (m *Model) resize(change func()) {
	debts := map[*Bucket]int64{}
	for _, b := range m.buckets {
		debts[b] = max(0, b.Used-m.SizeOf(b).Capacity*Token)
	}
	change()
	for b, debt := range debts {
		if size := m.SizeOf(b); size.PerMinute > 0 {
			b.Used = min(b.Used, size.Capacity*Token+debt)
		}
	}
}

// isBlocked reports whether any part of the limit's key is a blocked customer.
func (m *Model) isBlocked(l Limit, keys Keys) bool {
	return slices.ContainsFunc(l.Key, func(name string) bool { return m.blocked[customer(name, keys[name])] })
}

// SizeOf returns the size that applies to a bucket unless the caller brings one. The last part of the key whose plan
// mentions the limit decides.
func (m *Model) SizeOf(b *Bucket) Size {
	l := m.Config.Limit(b.Limit)
	for _, name := range slices.Backward(l.Key) {
		if size, ok := m.Config.Plans[m.plans[customer(name, b.Keys[name])]][l.Name]; ok {
			return Size{size.Capacity, cmp.Or(size.PerMinute, l.PerMinute)}
		}
	}
	return Size{l.Capacity, cmp.Or(b.PerMinute, l.PerMinute)}
}
