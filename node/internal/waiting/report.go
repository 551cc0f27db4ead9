package waiting

import (
	"context"
	"net/http"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
)

var errNoOwner = &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
	Detail: "the node that owns this queue has not confirmed the report; it is safe to repeat"}

// Report lowers the bucket of a request's queue to the number of tokens that an upstream provider
// reports as remaining, and returns how many tokens it removed. The queue's owner makes the change,
// so the same figure reported on several nodes counts once. For a single limit, queue may be empty.
func (s *Service) Report(req decision.Request, queue string, remaining int64) (int64, error) {
	if remaining < -crdt.MaxUsed {
		return 0, api.Refuse("%s must be at least -%d", api.HeaderLegacyRemaining, crdt.MaxUsed)
	}
	p, err := s.prepareQueue(req, queue)
	if err != nil {
		return 0, err
	}
	if a := p.ask(); a.Limit.InFlight || a.IsChain() {
		return 0, api.Refuse("%s is a concurrency limit or a spending chain; report the remaining tokens of a rate limit or a single quota", a.Limit.Name)
	}
	m := &message{Kind: kindReport, Request: &request{Call: p.req.Detach(), Queue: p.queue}, Remaining: remaining}
	s.mu.Lock()
	s.followOwners()
	owner := s.ownerOf(m.Request.Queue)
	s.unlock()
	response, err := s.reportTo(owner, m)
	if err != nil {
		return 0, err
	}
	var lowered int64
	if msgpack.Unmarshal(response, &lowered) != nil {
		return 0, errNoOwner
	}
	return lowered, nil
}

func (s *Service) reportTo(owner uint64, m *message) ([]byte, error) {
	if owner == s.cfg.Writer {
		return s.onReport(m), nil
	}
	to, _ := s.member(owner)
	ctx, cancel := context.WithTimeout(s.calls, tellWithin)
	defer cancel()
	response, err := s.call(ctx, to, s.requestOf(m))
	if err != nil {
		return nil, errNoOwner
	}
	return response, nil
}

// onReport handles a report on the queue's owner. It returns the encoded number of tokens that it
// removed, or nil if this node cannot determine the bucket's level.
func (s *Service) onReport(m *message) []byte {
	s.mu.Lock()
	defer s.unlock()
	p := s.prepareHere(m.Request)
	if p == nil || s.closed || !s.cfg.Decisions.Limiter.CaughtUp() {
		return nil
	}
	a := *p.ask()
	if a.Exempt || a.Limit.Unlimited {
		return encode(0)
	}
	level := int64(s.cfg.Decisions.Bucket(a.Limit, a.Key).Level/crdt.Token) - s.underWay[p.queue]
	a.Cost = min(level-min(level, m.Remaining), crdt.MaxUsed)
	s.charge(a)
	return encode(a.Cost)
}

// charge deducts an ask's cost from its bucket, even if the bucket has too few tokens. Caller holds mu.
func (s *Service) charge(a limiter.Ask) {
	if a.Cost == 0 {
		return
	}
	takes := s.cfg.Decisions.Limiter
	takes.AdjustAt(a.Limit, a.Key, a.Cost)
	if a.Limit.Strict {
		s.spawn(func() { takes.Share([]limiter.Ask{a}, nil) }) // without a leader, the charge is journaled and gossiped instead
	}
}
