package reserve

import (
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
)

// Confirmed returns the usage of a key in the current window of the limit l, without the estimates
// of open reservations. Unlike Reserved, it also accounts for tokens that a reservation's owner has
// yet to give back to the bucket. final is false while a settlement could still change the usage.
func (r *Reservations) Confirmed(l *limiter.Limit, key string) (used crdt.Milli, final bool) {
	r.mu.Lock() // so that the bucket matches what the records say they have taken from it
	defer r.mu.Unlock()
	return r.confirmedUsage(l, key)
}

func (r *Reservations) confirmedUsage(l *limiter.Limit, key string) (used crdt.Milli, final bool) {
	_, b := r.Takes.CopyBucket(l, key)
	used, final = b.Used(), true
	if l.Sliding > 0 {
		used = b.InWindow()
	}
	in := scopeOf(l, key, b.ResetAt())
	for rec := range r.unsettled(l.Name, key) {
		if rec.isFinal() || !r.isCurrent(&in, rec) {
			continue
		}
		if !rec.inOverflow() {
			used -= min(used, crdt.Milli(max(0, rec.Net()-rec.Target(math.MaxInt64)))*crdt.Token)
		}
		final = false
	}
	return used, final
}

// isFinal reports whether a reservation will not change its bucket again. An expired reservation is
// not final, because it can still be settled.
func (rec *reservation) isFinal() bool {
	_, settled := rec.Used()
	return rec.Apart || settled && rec.Net() == rec.Target(0) && !rec.AwaitsSplit()
}

func (s *shares) firstUnsettled(limit, key string) *reservation {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if k := s.find(limit, key); k != nil {
		return k.unsettled
	}
	return nil
}

func (rec *reservation) isListed() bool {
	return rec.share != nil && (rec.share.unsettled == rec || rec.prevUnsettled != nil)
}

// listUnsettled adds a reservation to its key's list of records that are not final. If the
// parameter listed is false, it removes the reservation instead. Caller holds Reservations.mu.
func (rec *reservation) listUnsettled(listed bool) {
	k := rec.share
	if k == nil || listed == rec.isListed() {
		return
	}
	if listed {
		rec.nextUnsettled = k.unsettled
		if k.unsettled != nil {
			k.unsettled.prevUnsettled = rec
		}
		k.unsettled = rec
		return
	}
	for window := range summedWindows {
		rec.setSummed(window, 0)
	}
	prev, next := rec.prevUnsettled, rec.nextUnsettled
	if prev == nil {
		k.unsettled = next
	} else {
		prev.nextUnsettled = next
	}
	if next != nil {
		next.prevUnsettled = prev
	}
	rec.prevUnsettled, rec.nextUnsettled = nil, nil
}
