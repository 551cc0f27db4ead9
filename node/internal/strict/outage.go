package strict

import (
	"fmt"
	"time"
)

// outage is what the log has said about the coordinator. Only Run uses it.
type outage struct {
	since    time.Time // when this node last reached one, or needed none
	warned   string
	warnedAt time.Time
}

// reason is why there is no coordinator.
type reason struct {
	text    string
	forData bool
}

// Unavailable says why this node denies all requests to strict limits, or returns "". An ordinary takeover is too short to be reported.
func (s *Service) Unavailable() string {
	why := s.why.Load()
	if why == nil || s.Available() {
		return ""
	}
	return "this node denies all requests to strict limits, because " + why.text
}

// waitsForData tells whether the reason for that is that this node may have missed their data.
func (s *Service) waitsForData() bool {
	why := s.why.Load()
	return why != nil && why.forData && !s.Available()
}

// noteOutage records why there is no coordinator, and logs that once it has lasted for longer than a takeover. waitsFor is the data that
// this node lacks, if any.
func (s *Service) noteOutage(now time.Time, waitsFor string) {
	o := &s.outage
	if idle := !s.Limiter.HasStrict() || !s.Limiter.CaughtUp() || o.since.IsZero(); idle || s.Available() {
		if o.warned != "" && !idle {
			s.Log.Info("strict limits have a coordinator again", "coordinator", s.Coordinator())
		}
		*o = outage{since: now}
		s.why.Store(nil)
		return
	}
	lasts := now.Sub(o.since) > Deadline && !s.status().Leaving
	switch err := s.DiskFailure(); {
	case waitsFor != "":
		s.why.Store(&reason{waitsFor, true})
	case !lasts:
		s.why.Store(nil)
	case err != nil:
		s.why.Store(&reason{text: fmt.Sprintf("they have no coordinator, and it cannot write to its data directory (%v); repair the disk", err)})
	default:
		s.why.Store(&reason{text: "they have no coordinator: a takeover needs a majority of the voters with working disks, " +
			"or all of them if several have restarted or one has a new disk; " + startOrForget})
	}
	if text := s.Unavailable(); lasts && text != "" && text != o.warned && now.Sub(o.warnedAt) > Deadline {
		o.warned, o.warnedAt = text, now
		s.Log.Warn(text)
	}
}

// isBlocked tells whether this node has been waiting for data for longer than a request can.
func (s *Service) isBlocked() bool { return s.waitsForData() && time.Since(s.outage.since) > Deadline }
