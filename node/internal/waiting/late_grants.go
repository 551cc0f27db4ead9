package waiting

import (
	"context"
	"maps"
	"time"

	"github.com/openclaw/edge/crdt"
)

// When a node freezes or crashes, the owner keeps granting to that node's callers until it notices.
// The callers then retry on another node, and would get all those grants at once, in addition to
// the tokens that have refilled since. Such a retry therefore waits for another turn, and is
// charged for that refill. Quotas and concurrency slots do not refill, so they count the request
// only once.
//
// Grants that were delayed by a failed link would also arrive all at once. The caller's node
// requests each of them again, and the owner charges the refill in the same way and sets a new time
// at which the grant may be used.
//
// All methods in this file except awaitDue require the caller to hold mu.

const (
	lateAfter        = time.Second // a grant that is delivered within this time is not late
	rememberGrantFor = 2 * time.Minute
)

// lateBy returns the age of a job's earlier grant if that grant is at least lateAfter old and its
// delivery was never confirmed. Otherwise it returns 0.
func (s *Service) lateBy(j *job, now time.Time) time.Duration {
	granted, ok := s.undelivered[j.id]
	if !ok || now.Sub(granted) < lateAfter {
		return 0
	}
	return now.Sub(granted)
}

// postponeIfLate charges a late grant for the refill since it was made, and postpones it until its
// buckets can cover that charge. The job has already had its turn, so it takes the tokens ahead of
// all waiters.
func (s *Service) postponeIfLate(j *job, now time.Time) {
	age, p := s.lateBy(j, now), s.prepareHere(j.request)
	if age == 0 || p == nil || j.answer.Ending != endGranted {
		return
	}
	wait := s.pausedFor(p, now)
	for _, c := range refilledSince(p.claims(), age) {
		wait = max(wait, s.cfg.Decisions.Forecast(c.ask, 0))
		s.charge(c.ask)
	}
	s.undelivered[j.id] = now.Add(wait)
}

// isOutdated reports whether the grant in m arrived too late, so that the caller has to request it
// again. Only a caller's first late grant is rejected for its age. Otherwise a slow link could
// never deliver a grant.
func (s *Service) isOutdated(c *caller, m *message) bool {
	if m.Due == 0 || c.last {
		return false
	}
	if c.lateSerial == 0 && time.Since(s.started)-m.Due > lateAfter {
		c.lateSerial = c.serial + 1
	}
	return m.Serial < c.lateSerial
}

// awaitDue blocks until a postponed grant may be used, or until the caller's wait ends.
func (s *Service) awaitDue(ctx context.Context, c *caller) {
	s.mu.Lock()
	m := c.answer
	s.mu.Unlock()
	if m == nil || m.Due <= time.Since(s.started) {
		return
	}
	select {
	case <-time.After(min(m.Due-time.Since(s.started), time.Until(c.deadline))):
	case <-c.cut:
	case <-ctx.Done():
	}
}

// refilledSince returns the claims on refilling buckets, with each cost capped at the tokens that
// the bucket refills during age.
func refilledSince(claims []claim, age time.Duration) (refilled []claim) {
	for _, c := range claims {
		l := c.ask.Limit
		if l.InFlight || l.Window != crdt.NoWindow || c.ask.Exempt {
			continue
		}
		if needs := l.Rate.Time(crdt.Milli(c.ask.Cost) * crdt.Token); needs > age {
			c.ask.Cost = int64(float64(c.ask.Cost) * age.Seconds() / needs.Seconds())
		}
		if c.ask.Cost > 0 {
			refilled = append(refilled, c)
		}
	}
	return refilled
}

func (s *Service) forgetOldGrants(now time.Time) {
	maps.DeleteFunc(s.undelivered, func(_ jobID, granted time.Time) bool { return now.Sub(granted) > rememberGrantFor })
}
