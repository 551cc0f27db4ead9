package model

import (
	"slices"
	"strings"
	"time"
)

// Restore adds the quotas of another cluster's backup. The parameter earlier is the latest backup
// of that cluster that was restored before, or an empty Model; only the difference counts. Both
// must have been advanced to m.Now.
func (m *Model) Restore(backup, earlier *Model) {
	for _, theirs := range backup.Buckets() {
		l, was := m.Config.Limit(theirs.Limit), Bucket{}
		if b := earlier.Bucket(theirs.BucketID); b != nil {
			was = *b
		}
		b := m.Lookup(*l, theirs.Keys)
		b.Used, b.Previous = max(0, b.Used+theirs.Used-was.Used), max(0, b.Previous+theirs.Previous-was.Previous)
		b.written = true
		b.requested = true
		b.charged += theirs.charged
		m.clearPartsBefore(b.BucketID, theirs.resetAt)
	}
	for id, g := range backup.grants {
		if _, known := m.grants[id]; !known {
			m.grants[id] = g
		}
	}
}

// clearPartsBefore records that another cluster has reset a key. The reset also clears the
// estimates that this cluster had reserved before it, so they are no longer refunded.
func (m *Model) clearPartsBefore(id BucketID, resetAt time.Time) {
	for i, res := range m.Reservations {
		parts := slices.Clone(res.Parts)
		for j, p := range parts {
			parts[j].cleared = p.cleared || p.Bucket == id && p.Made.Before(resetAt) && p.counted == m.Config.Limit(id.Limit).locationAt(resetAt)
		}
		m.Reservations[i].Parts = parts
	}
}

// RestoreIntoEmpty records that a new cluster continues from a backup, which lacks the windows that
// are shorter than a minute. Buckets beyond max_buckets may be dropped.
func (m *Model) RestoreIntoEmpty() {
	for i, res := range m.Reservations {
		m.Reservations[i].Parts = m.withPresentAmounts(res)
	}
	for _, b := range m.buckets {
		l := m.Config.Limit(b.Limit)
		m.reach(SlidingRestored, len(b.log) > 0)
		if l.Carries() {
			b.Used = 0
			b.Margin = 0
			b.mayReturn = 0
		}
		if m.MayBeFull(*l) && (b.requested || b.Overflow) {
			m.Forget(b, RestoreFull)
			m.MayLoseLock(b, RestoreFull)
		}
	}
}

// withPresentAmounts returns a copy of a reservation's parts, each of which counts the amount that
// its limit counts now. A restored cluster does not know which amount a limit counted before an edit.
func (m *Model) withPresentAmounts(res Reservation) []Part {
	parts, ofGroup := slices.Clone(res.Parts), strings.Contains(res.ID, ".")
	for i, p := range parts {
		switch l := m.Config.Limit(p.Limit.Name); {
		case l == nil || l.InFlight || p.Limit.InFlight:
		case ofGroup && l.Counts == "":
			parts[i].unnamed = true
		default:
			parts[i].Limit.Counts, parts[i].unnamed = l.Counts, false
		}
	}
	return parts
}
