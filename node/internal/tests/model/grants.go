package model

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// grantKeptFor is the minimum time for which nodes remember a grant's id.
const grantKeptFor = 7 * 24 * time.Hour

// GrantID identifies a grant.
type GrantID struct {
	Bucket BucketID
	ID     string
}

// Grant is a top-up. It raises the capacity of a quota for one key, in the window in which it was made.
type Grant struct {
	Tokens  int64
	Made    time.Time
	Revoked bool

	limit Limit // as it was when the grant was made
}

// Grant returns the grant with this id, if there is one.
func (m *Model) Grant(id GrantID) (g Grant, ok bool) {
	g, ok = m.grants[id]
	return g, ok
}

// MayBeForgotten reports whether a grant is so old that real nodes need not know its id any more.
func (m *Model) MayBeForgotten(id GrantID) bool {
	g, ok := m.grants[id]
	return ok && m.Now.Sub(g.Made) >= grantKeptFor && m.Tolerates(OldGrant)
}

// Grants returns the ids of all grants, in a fixed order.
func (m *Model) Grants() []GrantID {
	return slices.SortedFunc(maps.Keys(m.grants), func(a, b GrantID) int {
		return cmp.Or(a.Bucket.compare(b.Bucket), m.grants[a].Made.Compare(m.grants[b].Made), cmp.Compare(a.ID, b.ID))
	})
}

// RejectsTopUp reports whether nodes reject a new grant, because its quota is a lifetime quota with
// an allowance by default, in any plan, or for this customer.
func (m *Model) RejectsTopUp(id BucketID) bool {
	l := m.Config.Limit(id.Limit)
	hasAllowance := l.Size.isAllowance() || m.SizeOf(m.Bucket(id)).isAllowance()
	for _, sizes := range m.Config.Plans {
		if size, ok := sizes[l.Name]; ok && l.Size.with(size).isAllowance() {
			hasAllowance = true
		}
	}
	return l.Window == "lifetime" && hasAllowance
}

func (s Size) isAllowance() bool { return s.Capacity != 0 && s.Capacity != Unlimited }

// TopUp records a grant that a node has accepted. An id counts once. If both sides of a partition
// have accepted it, the larger amount wins.
func (m *Model) TopUp(id GrantID, tokens int64) {
	g, ok := m.grants[id]
	if !ok {
		g.Made, g.limit = m.Now, *m.Config.Limit(id.Bucket.Limit)
	}
	g.Tokens = max(g.Tokens, tokens)
	m.grants[id] = g
}

// Revoke revokes a grant permanently. Its id stays known.
func (m *Model) Revoke(id GrantID) {
	g := m.grants[id]
	g.Revoked = true
	m.grants[id] = g
}

// ToppedUp returns the sum of a bucket's grants in the current window, in tokens.
func (m *Model) ToppedUp(b *Bucket) int64 {
	return m.granted(b.BucketID, m.Config.Limit(b.Limit).locationAt(m.Now))
}

// ToppedUpBefore is ToppedUp for the previous window.
func (m *Model) ToppedUpBefore(b *Bucket) int64 {
	l := m.Config.Limit(b.Limit)
	return m.granted(b.BucketID, l.locationAt(l.lastOfPrevious(m.Now)))
}

func (m *Model) granted(b BucketID, p location) (tokens int64) {
	for id, g := range m.grants {
		if id.Bucket == b && !g.Revoked && g.limit.locationAt(g.Made).byMinute() == p.byMinute() {
			tokens += g.Tokens
		}
	}
	return tokens
}
