package waiting

import (
	"time"

	"github.com/openclaw/edge/node/internal/decision"
)

// undoWithin is how long a refund waits for the coordinator of strict limits. The record of its
// take lasts at least as long.
const undoWithin = 5 * time.Minute

// isWasted reports whether a job has consumed something that nobody uses.
func (j *job) isWasted() bool {
	o := j.answer.Outcome
	switch {
	case j.mayBeUsed:
		return false
	case j.inDoubt: // a caller that sent its own idempotency key can retry or refund the take itself
		return j.request.Generated && !j.superseded && o.Key != decision.KeyIgnored
	case j.answer.Ending != endGranted:
		return false
	case j.superseded: // if the idempotency key was honored, the two grants count as one
		return o.Key == decision.KeyIgnored
	default:
		return o.Key != decision.KeyAgain || j.request.Generated
	}
}

// undo refunds what a job has consumed. It retries after a failure only if the take has an
// idempotency key, because repeating any other refund could count it twice.
func (s *Service) undo(j *job) {
	o, end := j.answer.Outcome, time.Now().Add(undoWithin)
	mayRetry := s.undoing.Add(1) <= maxUnits && o.Key != decision.KeyIgnored
	defer s.undoing.Add(-1)
	for o.Undo(s.cfg.Decisions, j.request.Call.Request()) != nil && mayRetry && time.Now().Before(end) {
		select {
		case <-s.calls.Done():
			return
		case <-time.After(retryAfter):
		}
	}
	s.mu.Lock()
	defer s.unlock()
	s.forget(j)
}
