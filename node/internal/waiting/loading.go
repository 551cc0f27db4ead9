package waiting

import (
	"context"
	"time"

	"github.com/openclaw/edge/gossip"
)

const (
	// stillLoading is the response of a loading node to a batch of messages.
	stillLoading = "loading"

	// askLoadingEvery is shorter than gatherFor, so that all callers have returned to an owner
	// before it grants anything.
	askLoadingEvery = 100 * time.Millisecond
)

func (s *Service) isLoading() bool {
	return s.cfg.Decisions.Start != nil && s.cfg.Decisions.Start.IsLoading()
}

// givesUpQueues reports whether callers should choose another owner. They wait out a short start,
// because moving twice can change their order.
func (s *Service) givesUpQueues() bool {
	return time.Since(s.started) > renewEvery && (s.isLoading() || !s.cfg.Decisions.Limiter.CaughtUp())
}

// skipWhileLoading gives a member's queues to the others until it has loaded its data, which can
// take minutes. Caller holds mu.
func (s *Service) skipWhileLoading(m gossip.Member) {
	if s.loading[m.Writer] {
		return
	}
	s.loading[m.Writer] = true
	s.spawn(func() {
		for s.saysLoading(m) {
			time.Sleep(askLoadingEvery)
		}
		s.mu.Lock()
		defer s.unlock()
		delete(s.loading, m.Writer)
	})
}

func (s *Service) saysLoading(m gossip.Member) bool {
	ctx, cancel := context.WithTimeout(s.calls, forgetAfter)
	defer cancel()
	response, _ := s.call(ctx, m, s.requestOf(&message{Kind: kindRenew})) // a member that does not respond soon counts as unreachable
	return string(response) == stillLoading && ctx.Err() == nil
}
