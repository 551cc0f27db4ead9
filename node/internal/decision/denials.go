package decision

import (
	"errors"
	"net/http"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/denials"
)

// Do, TakeAll and TakeEach write to the denial log. Execute does not, because the node that runs a
// queue calls it for requests that other nodes have received, and those nodes log the denials.

// LogDenials adds the final result of a take or a reservation to the denial log.
func LogDenials(s *Service, res *Result) {
	limiter.LogDenials(s.Limiter, res.Asks(), func(int) denials.Request { return res.request })
}

// logDenialsOfAll is like LogDenials for takes that were decided together. The parameter all is
// Join(parts).
func (s *Service) logDenialsOfAll(all *Result, parts []Result) {
	limiter.LogDenials(s.Limiter, all.Asks(), func(ask int) denials.Request {
		i := 0
		for ; ask >= parts[i].n; i++ {
			ask -= parts[i].n
		}
		return parts[i].request
	})
}

func (req *Request) described() denials.Request {
	return denials.RequestOf(req.Attributes, req.Client)
}

// LogMissingKey adds a take that was rejected to the denial log, if it lacks a usable key for a limit.
func (s *Service) LogMissingKey(req *Request, rejection error) {
	isBadRequest := func(err error) bool {
		refusal, ok := errors.AsType[*api.Refusal](err)
		return ok && refusal.Status == http.StatusBadRequest
	}
	if !req.Op.takes() || !isBadRequest(rejection) {
		return
	}
	for _, l := range req.applying(s.Limits(req), nil) {
		if _, err := req.keyFor(l); !l.Shadow && isBadRequest(err) {
			table := s.Limiter.Denials()
			table.Record(&denials.Denial{Limit: l, Reason: api.ReasonNoKey, Cost: req.cost()}, req.described())
			return
		}
	}
}
