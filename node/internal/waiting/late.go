package waiting

import (
	"maps"
	"time"

	"github.com/openclaw/edge/crdt"
)

// When a node freezes or crashes, the owner grants to its callers until it notices. They then retry on another node, and would get all those
// grants at once, on top of what has refilled since. So such a retry waits for another turn, and pays for that refill. Quotas and slots do not
// refill, and count it once. In this file, callers hold mu.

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
