package decision

import (
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/audit"
	"github.com/openclaw/edge/node/limiter"
)

// resetByGroup returns the limits that the reset of a group clears, which may be none. It is about one customer, so it leaves a limit with a
// global key alone. Running calls cannot be reset.
func resetByGroup(group []*limiter.Limit) ([]*limiter.Limit, error) {
	counted := slices.DeleteFunc(slices.Clone(group), func(l *limiter.Limit) bool { return l.InFlight })
	if len(counted) == 0 {
		return nil, group[0].MustGiveBack()
	}
	return slices.DeleteFunc(counted, func(l *limiter.Limit) bool { return len(l.Keys) == 0 }), nil
}

// parseOnly reads the argument only of a reset.
func (req *Request) parseOnly(value string) error {
	if req.LockoutOnly = value == "lockout"; !req.LockoutOnly {
		return api.Refuse("invalid value %.64q for only; use only=lockout to end a lockout and keep the usage, or omit it to clear both", value)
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
