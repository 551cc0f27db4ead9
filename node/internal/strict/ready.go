package strict

import (
	"time"

	"github.com/openclaw/edge/node/internal/strict/election"
)

// A node that has started counts toward no majority until it has copied the coordinator's state. If it were ready before that, a rolling
// restart could stop the next node and leave no majority. Readiness also affects ordinary limits, so the wait is bounded, and happens only once.

// maxStartup is how long a node waits for its first copy while it reaches a coordinator.
const maxStartup = 30 * time.Second

// Starting tells whether this node has yet to copy the state of strict limits before it reports that it is ready.
func (s *Service) Starting() bool { return !s.started.Load() && s.Limiter.HasStrict() }

// checkStartup ends the wait if this node has the state, or has nobody to get it from. Only Run calls it.
func (s *Service) checkStartup() {
	if s.started.Load() || !s.Limiter.CaughtUp() {
		return
	}
	if s.caughtUpAt.IsZero() {
		s.caughtUpAt = time.Now()
	}
	own, waited := s.status(), time.Since(s.caughtUpAt)
	s.started.Store(!s.Limiter.HasStrict() || own.Informed() || waited > maxStartup || waited > election.Silence && !s.Available())
}
