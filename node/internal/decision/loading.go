package decision

import (
	"net/http"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/rejections"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/limiter"
)

// ErrLoading declines a call to a node that is loading. Clients then try their next node.
var ErrLoading = &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeLoading, Again: true,
	Detail: "this node is still loading its data; nothing was changed; retry when /readyz returns 200, or on another node"}

// Decline replaces Service.Do on a node that is loading, and changes nothing. It returns
// ErrLoading, except that it denies a take or a reservation of a strict limit as undecided, because
// callers may fail open on an error.
func (s *Service) Decline(req *Request, res *Result) error {
	if !req.Op.takes() || !s.MayBeStrict(req) {
		return ErrLoading
	}
	if err := s.Prepare(req, res); err != nil {
		return err
	}
	if !limiter.NeedsCoordinator(res.Asks()) {
		return ErrLoading
	}
	s.withholdVerdict(res)
	if req.IdempotencyKey != "" {
		res.Key = KeyFirst // clients repeat an undecided request on another node only if its key counts
	}
	return nil
}

// DeclineAll is Decline for several prepared takes. If one is strict, all are undecided. It returns
// the result of the whole.
func (s *Service) DeclineAll(parts []Result) (Result, error) {
	if all := Join(parts); !limiter.NeedsCoordinator(all.Asks()) {
		return Result{}, ErrLoading
	}
	for i := range parts {
		s.withholdVerdict(&parts[i])
	}
	return Join(parts), nil
}

// withholdVerdict makes a prepared result undecided, and drops what Prepare has concluded from
// plans that may be incomplete.
func (s *Service) withholdVerdict(res *Result) {
	res.Customer = ""
	for i := range res.Asks() {
		res.Asks()[i].TooLarge = false
	}
	s.Undecide(res)
}

// GateOf returns the gate of a front end's limiter. A front end may be built without a limiter, and
// is then never loading.
func GateOf(l *limiter.Limiter) *startup.Gate {
	if l == nil {
		return new(startup.Gate)
	}
	return l.StartGate()
}

// RejectionsOf returns the monitor to which front ends report misconfigured callers. The limiter
// may be nil.
func RejectionsOf(l *limiter.Limiter) *rejections.Monitor {
	if l == nil {
		return new(rejections.Monitor)
	}
	return l.Rejections()
}
