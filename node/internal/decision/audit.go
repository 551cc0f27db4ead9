package decision

import (
	"math"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Event returns the audit event for an operation that is about to be applied to a bucket. The
// parameter given is Request.Key, which may be empty.
//
// The event is marked as routine for any refund, and for resets and credits of token buckets,
// because applications make those all the time. A window shorter than a minute counts as a token
// bucket.
func (s *Service) Event(action audit.Action, a *limiter.Ask, given string) audit.Event {
	routine := action == audit.Refund || a.Limit.Window == crdt.NoWindow
	return audit.Event{Action: action, Customer: s.customerName(a, given), Limit: a.Limit.Name, Routine: routine}
}

// customerName returns a bucket's key with the names of its parts, such as "org=acme user=ann". It
// hashes what could be a secret.
func (s *Service) customerName(a *limiter.Ask, given string) string {
	l := a.Limit
	bucket := key.FromStored(l.KeySpec, l.Shown(a.Key)) // Envoy's overrides and some Go calls do not normalize keys
	values := key.Split(len(l.Keys), bucket, nil)
	parts := key.Parts(l.KeySpec)
	if len(values) == 0 || len(values) != len(parts) {
		return strings.Clone(bucket) // it may point into a connection's buffer
	}
	for i, value := range values {
		// In Request.Key, 32 hex digits are read as a hash. Unless that bucket exists, they are
		// more likely a secret, which must not be logged.
		if parts[i].Hash && slices.Contains(strings.Split(given, "|"), value) && !s.hasData(l, a.Key) {
			value = string(key.AppendHash(nil, value))
		}
		values[i] = l.Keys[i] + "=" + value
	}
	return strings.Join(values, " ")
}

// Credited completes an event with what a credit has given back, and with what was requested if
// that is more.
func Credited(e audit.Event, requested, given int64) audit.Event {
	e.Amount = &given
	if requested != given {
		e.Details = []any{"requested", requested}
	}
	return e
}

// credit gives the costs of asks back to their buckets, and records that in the audit log.
func (s *Service) credit(action audit.Action, req *Request, asks []limiter.Ask) error {
	before := slices.Clone(asks)
	err := s.Limiter.GiveBack(limiter.OpCredit, asks)
	for i := range before {
		if a := &before[i]; a.Cost > 0 {
			e := Credited(s.Event(action, a, req.Key), a.Cost, asks[i].Cost)
			e.Err = err
			req.Caller.Record(e)
		}
	}
	return err
}

// resetEvent returns the event for a reset that is about to happen. The end of a lockout is never
// routine.
func (s *Service) resetEvent(req *Request, a *limiter.Ask) audit.Event {
	e := s.Event(audit.Reset, a, req.Key)
	b := s.Limiter.LookAt(a.Limit, a.Key)
	if req.LockoutOnly {
		e.Action = audit.Unlock
	} else {
		e.Amount = new(int64(math.Ceil(max(0, b.Used.Tokens()))))
	}
	if a.Limit.Locks != nil {
		e.Details = []any{"was_locked", b.LockedFor > 0}
		e.Routine = e.Routine && b.LockedFor == 0
	}
	return e
}
