package strict

import "time"

// outage is what the log has said about the coordinator. Only Run uses it.
type outage struct {
	since  time.Time // when this node last reached one, or needed none
	warned bool
}

// logOutage says when requests have been undecided for longer than a takeover takes, and when that is over.
func (s *Service) logOutage(now time.Time) {
	switch o := &s.outage; {
	case !s.Limiter.HasStrict() || !s.Limiter.CaughtUp() || o.since.IsZero():
		*o = outage{since: now}
	case s.Available():
		if o.warned {
			s.Log.Info("strict limits have a coordinator again", "coordinator", s.Coordinator())
		}
		*o = outage{since: now}
	case !o.warned && now.Sub(o.since) > Deadline && !s.status().Leaving:
		o.warned = true
		s.Log.Warn("strict limits have no coordinator, so this node denies their requests; a takeover needs a majority of the voters, " +
			"or all of them if several have restarted; start the missing nodes, or remove those that are gone with openclaw-edge forget")
	}
}
