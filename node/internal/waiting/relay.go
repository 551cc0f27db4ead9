package waiting

import (
	"context"
	"errors"
	"time"

	"github.com/openclaw/edge/gossip"
)

// routeEvery is how long a call waits for a response before it is retried, possibly over another route.
const routeEvery = 2 * time.Second

var errNoLink = errors.New("waiting: this node does not reach that member")

// call passes a request to Receive on another member. If the link to it has failed, a peer relays
// the call.
func (s *Service) call(ctx context.Context, to gossip.Member, request []byte) ([]byte, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, routeEvery)
		response, err := s.route(attempt, to, request)
		timedOut := attempt.Err() != nil
		cancel()
		if err == nil || !timedOut || ctx.Err() != nil {
			return response, err
		}
	}
}

func (s *Service) route(ctx context.Context, to gossip.Member, request []byte) ([]byte, error) {
	state := s.cfg.Refill.State.Load()
	if state.Reaches(to.Node) || !state.HasLinkTo(to.Node) {
		return s.cfg.Call(ctx, to, request)
	}
	wrapped := s.requestOf(&message{Kind: kindRelay, To: to.Writer, Body: request})
	for _, peer := range s.cfg.View().Members {
		if peer.Writer == s.cfg.Writer || !state.Reaches(peer.Node) {
			continue
		}
		response, err := s.cfg.Call(ctx, peer, wrapped)
		if err == nil || ctx.Err() != nil {
			return response, err
		}
	}
	return nil, errNoLink
}

// relay makes a call for a peer. It fails at once if this node has no link either, so that the peer
// tries another.
func (s *Service) relay(m *message) ([]byte, error) {
	to, isMember := s.member(m.To)
	if !isMember || !s.cfg.Refill.State.Load().Reaches(to.Node) {
		return nil, errNoLink
	}
	ctx, cancel := context.WithTimeout(s.calls, routeEvery)
	defer cancel()
	return s.cfg.Call(ctx, to, m.Body)
}
