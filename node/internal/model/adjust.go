package model

// Charge counts usage that has already happened. It also counts for blocked customers, and beyond the capacity.
func (m *Model) Charge(r Request) {
	for _, l := range m.Config.Resolve(r.Target) {
		if cost, _ := m.costOf(r, l); !l.InFlight && !l.exempts(r.Keys) {
			size, _ := callerSize(r, l)
			m.adjust(m.getOrCreate(l, r.Keys, size), cost)
		}
	}
}

// Credit gives tokens back. A credit that names amounts gives back no requests.
func (m *Model) Credit(r Request) {
	for _, l := range m.Config.Resolve(r.Target) {
		name := l.Counts
		if name == "" {
			name = Cost
		}
		if !l.InFlight {
			m.adjust(m.getOrCreate(l, r.Keys, r.Size), -r.Amounts[name])
		}
	}
}

// TopUp raises the capacity of a quota for one key, until the window ends.
func (m *Model) TopUp(l Limit, keys Keys, tokens int64) {
	m.getOrCreate(l, keys, nil).ToppedUp += tokens
}

// adjust adds tokens to a bucket's usage, or gives back at most what was used. A shadow limit that refills has no debt.
func (m *Model) adjust(b *Bucket, tokens int64) {
	used := max(0, b.Used+tokens*Token)
	if l := m.Config.Limit(b.Limit); l.Shadow && l.PerMinute > 0 {
		used = min(used, max(b.Used, m.SizeOf(b).Capacity*Token))
	}
	b.Used = used
}
