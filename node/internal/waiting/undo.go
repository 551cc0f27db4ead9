package waiting

import (
	"time"

	"github.com/openclaw/edge/node/internal/decision"
)

// undoWithin is how long a refund waits for the coordinator of strict limits. The record of its take lasts at least as long.
const undoWithin = 5 * time.Minute

// isWasted reports whether a job has consumed something that nobody uses.
func (j *job) isWasted() bool {
	switch o := j.answer.Outcome; {
	case j.mayBeUsed:
		return false
	case j.inDoubt: // a caller with a key of its own retries or refunds
		return j.request.Generated && !j.superseded && o.Key != decision.KeyIgnored
	case j.answer.Ending != endGranted:
		return false
	case j.superseded: // with a key, the two grants are one
		return o.Key == decision.KeyIgnored
	default:
		return o.Key != decision.KeyAgain || j.request.Generated
	}
}

// undo gives back what a job has consumed. Only a refund with a key can be repeated.
func (s *Service) undo(j *job) {
	o, end := j.answer.Outcome, time.Now().Add(undoWithin)
	mayRetry := s.undoing.Add(1) <= maxPlaces && o.Key != decision.KeyIgnored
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
