package strict

import (
	"cmp"
	"time"
)

// outage is what the log has said about the coordinator. Only Run uses it.
type outage struct {
	since    time.Time // when this node last reached one, or needed none
	warned   string
	warnedAt time.Time
}

// Waiting says why this node denies strict limits although it may reach a majority of its members: it may have missed their data. Otherwise it
// returns "".
func (s *Service) Waiting() string {
	why := s.waiting.Load()
	if why == nil || s.Available() {
		return ""
	}
	return "this node denies all requests to strict limits, because " + *why
}

// noteOutage records what this node waits for. It logs when requests have been undecided for longer than a takeover takes, and when that is over.
func (s *Service) noteOutage(now time.Time, waitsFor string) {
	if waitsFor == "" || !s.Limiter.HasStrict() {
		s.waiting.Store(nil)
	} else {
		s.waiting.Store(&waitsFor)
	}
	switch o := &s.outage; {
	case !s.Limiter.HasStrict() || !s.Limiter.CaughtUp() || o.since.IsZero():
		*o = outage{since: now}
	case s.Available():
		if o.warned != "" {
			s.Log.Info("strict limits have a coordinator again", "coordinator", s.Coordinator())
		}
		*o = outage{since: now}
	case now.Sub(o.since) > Deadline && !s.status().Leaving:
		const noCoordinator = "strict limits have no coordinator, so this node denies their requests; a takeover needs a majority of the voters " +
			"with working disks, or all of them if several have restarted; " + startOrForget
		if text := cmp.Or(s.Waiting(), noCoordinator); text != o.warned && now.Sub(o.warnedAt) > Deadline {
			o.warned, o.warnedAt = text, now
			s.Log.Warn(text)
		}
	}
}

// isBlocked tells whether this node has been waiting for data for longer than a request can.
func (s *Service) isBlocked() bool {
	return s.waiting.Load() != nil && time.Since(s.outage.since) > Deadline
}
