package waiting

import (
	"context"
	"maps"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/decision"
)

// When a node freezes or crashes, the owner grants to its callers until it notices. They then retry on another node, and would get all those
// grants at once, on top of what has refilled since. So such a retry waits for another turn, and pays for that refill. Quotas and slots do not
// refill, and count it once. Grants that a failed link has delayed would arrive at once too. The caller's node asks for each again, and the owner
// makes it pay likewise, and sets a new time for it. In this file, callers hold mu, except for that of awaitDue.

const (
	lateAfter        = time.Second // a grant that is delivered sooner needs no other turn
	rememberGrantFor = 2 * time.Minute
)

// lateBy returns the age of a job's earlier grant if nobody has confirmed its delivery, and otherwise 0.
func (s *Service) lateBy(j *job, now time.Time) time.Duration {
	granted, ok := s.undelivered[j.id]
	if !ok || now.Sub(granted) < lateAfter {
		return 0
	}
	return now.Sub(granted)
}

// postponeIfLate lets a late grant fall due when its buckets can pay for it. It has had its turn, so it takes the tokens before any waiter can.
func (s *Service) postponeIfLate(j *job, now time.Time) {
	age, p := s.lateBy(j, now), s.prepareHere(j.request)
	if age == 0 || p == nil || j.answer.Ending != endGranted {
		return
	}
	wait := s.pausedFor(p, now)
	for _, c := range refilledSince(p.claims(), age) {
		wait = max(wait, decision.Forecast(s.cfg.Decisions, c.ask, 0))
		s.charge(c.ask)
	}
	s.undelivered[j.id] = now.Add(wait)
}

// isOutdated reports whether a caller has to ask for a grant again. Only the first grant is judged by its age, so that a slow link still delivers.
func (s *Service) isOutdated(c *caller, m *message) bool {
	if m.Due == 0 || c.last {
		return false
	}
	if c.lateSerial == 0 && time.Since(s.started)-m.Due > lateAfter {
		c.lateSerial = c.serial + 1
	}
	return m.Serial < c.lateSerial
}

// awaitDue holds a postponed grant until it is due, or until the caller's time is up.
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

// refilledSince reduces claims to what their buckets have refilled in some time.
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
