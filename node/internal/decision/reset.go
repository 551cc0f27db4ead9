package decision

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
)

// resetByGroup returns the limits that the reset of a group clears, which may be none. A reset
// concerns one customer, so limits with a global key are left out. So are concurrency limits,
// because running calls cannot be reset.
func resetByGroup(group []*limiter.Limit) ([]*limiter.Limit, error) {
	counted := slices.DeleteFunc(slices.Clone(group), func(l *limiter.Limit) bool { return l.InFlight })
	if len(counted) == 0 {
		return nil, group[0].MustGiveBack()
	}
	return slices.DeleteFunc(counted, func(l *limiter.Limit) bool { return len(l.Keys) == 0 }), nil
}

// parseOnly parses the value of a reset's argument "only".
func (req *Request) parseOnly(value string) error {
	req.LockoutOnly = value == "lockout"
	if !req.LockoutOnly {
		return api.Refuse("invalid value %.64q for only; use only=lockout to end a lockout and keep the usage, or omit it to clear both", api.Redact(value))
	}
	return nil
}

func (s *Service) reset(req *Request, asks []limiter.Ask) (err error) {
	events := make([]audit.Event, len(asks))
	for i := range asks {
		events[i] = s.resetEvent(req, &asks[i])
	}
	if req.LockoutOnly {
		err = s.Limiter.EndLockouts(asks)
	} else {
		err = s.Limiter.GiveBack(limiter.OpReset, asks)
	}
	for _, e := range events {
		e.Err = err
		req.Caller.Record(e)
	}
	return err
}

// NothingFound reports whether this node knew of nothing for a reset to clear. It is false for the
// retry of a reset.
func NothingFound(res *Result) bool { return res.nothingFound && res.Key != KeyAgain }

// hasStateToReset reports whether a reset may change anything. A key of a caller-sized limit may
// always have usage, at some other rate.
func (s *Service) hasStateToReset(l *limiter.Limit, key string, lockoutOnly bool) bool {
	b := s.Limiter.LookAt(l, key)
	hasUsage := b.Used > 0 || b.LockoutStep > 0 || l.Sized()
	return b.LockedFor > 0 || hasUsage && !lockoutOnly
}

// resetState is what a reset reports about top-ups.
type resetState struct {
	skipped  []string     // see SkippedBalances
	restored []crdt.Milli // for each ask; see RestoredTopUps
}

// SkippedBalances returns the names of the prepaid balances whose usage the reset of a group has
// not cleared.
func (res *Result) SkippedBalances() []string {
	if res.resets == nil {
		return nil
	}
	return res.resets.skipped
}

// RestoredTopUps returns how many spent tokens of top-ups a reset has made available again, in the
// limit at an index of Asks.
func RestoredTopUps(res *Result, i int) float64 {
	if res.resets == nil || res.Key == KeyAgain {
		return 0
	}
	return res.resets.restored[i].Tokens()
}

// resetUsage executes a reset. If the request names a group, its prepaid balances only have their
// lockouts ended, because clearing their usage would give every purchase away again.
func (s *Service) resetUsage(req *Request, res *Result) error {
	var state resetState
	var cleared, unlocked []limiter.Ask
	for _, a := range res.Asks() {
		b := s.Limiter.LookAt(a.Limit, a.Key)
		if !limiter.IsPrepaid(&b) || a.Limit.Name == req.Name {
			if err := s.checkReset(req, a, &b); err != nil {
				return err
			}
			cleared = append(cleared, a)
			state.restored = append(state.restored, spentTopUps(&b))
			continue
		}
		state.skipped = append(state.skipped, a.Limit.Name)
		if a.Limit.Locks != nil {
			unlocked = append(unlocked, a)
		}
	}
	res.n, res.many = len(cleared), cleared
	copy(res.one[:], cleared)
	if err := s.execute(req, res); err != nil {
		return err
	}
	for i := range res.Buckets {
		state.restored[i] = max(0, state.restored[i]-spentTopUps(&res.Buckets[i]))
	}
	res.resets = &state
	if unlocked == nil || res.Key == KeyAgain {
		return nil
	}
	unlock := *req
	unlock.LockoutOnly = true
	return s.reset(&unlock, unlocked)
}

// checkReset returns an error if clearing the usage of an ask would give credits or newer usage away.
func (s *Service) checkReset(req *Request, a limiter.Ask, b *limiter.Bucket) error {
	switch {
	case a.Limit.Window == crdt.NoWindow:
		return nil
	case limiter.IsPrepaid(b) && !s.isRepeatedReset(req, a):
		return api.WithCode(api.CodeNotApplied, api.Refuse("%s is a prepaid balance, and a reset would give all spent credits back; nothing was reset; "+
			"to change the balance, top it up or revoke a top-up; to reset an allowance, revoke all its top-ups first; to end a lockout, use only=lockout", a.Limit.Name))
	case req.HasHeaderKey && req.IdempotencyKey == "":
		return api.WithCode(api.CodeNotApplied, api.Refuse("a reset does not read the header Idempotency-Key, so a retry would clear newer usage of %s too; nothing was reset; "+
			"send the key as the parameter idempotency_key, or remove the header", a.Limit.Name))
	}
	return nil
}

// isRepeatedReset reports whether a request retries a reset of one limit. The retry changes
// nothing, and its caller may still need the cleared amount.
func (s *Service) isRepeatedReset(req *Request, a limiter.Ask) bool {
	if req.IdempotencyKey == "" || s.Reservations == nil {
		return false
	}
	asks := []limiter.Ask{a}
	return reserve.Keyed{R: s.Reservations}.Knows(&limiter.Operation{Kind: limiter.OpReset, Asks: asks, Key: req.hash(asks)})
}

func spentTopUps(b *limiter.Bucket) crdt.Milli { return min(b.ToppedUp, max(0, b.Used-b.Limit.Base())) }
