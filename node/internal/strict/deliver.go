package strict

import (
	"bytes"
	"context"
	"time"

	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/strict/group"
)

const (
	retryAfter  = 20 * time.Millisecond  // pause after a failed attempt
	resendAfter = 400 * time.Millisecond // wait for a verdict before sending again, because a stream that breaks drops its messages
)

// deliver fills a batch with the operations of requests, sends it to the leader, and stores the
// results in the requests. It gives up when the deadline passes or no majority is reachable.
//
// The leader executes a batch at most once per term, so resending it in the same term is safe. In a
// later term, the whole batch is resent only if it is known not to have been committed. Otherwise
// only its idempotent operations are.
func (s *Service) deliver(b *batch, requests []*request) {
	ctx, cancel := context.WithDeadline(s.life, requests[0].at.Add(Deadline))
	defer cancel()
	b.operations = make([][]byte, 0, len(requests))
	for _, r := range requests {
		b.operations = append(b.operations, r.operations...)
		b.writes = append(b.writes, r.writes...)
		b.after = max(b.after, r.after)
	}
	b.edition = s.Limiter.Edition().Number
	for {
		route, routeCtx := s.Route()
		requiredTerm := requests[0].term
		switch {
		case route.Way == group.Fail:
			return
		case route.Way == group.Wait:
		case requiredTerm != (group.Term{}) && requiredTerm != route.Term:
			return
		default:
			b.term = route.Term
			v := s.deliverInTerm(ctx, b)
			if v.outcome == committed && len(v.results) == len(b.operations) {
				handOut(&v, requests)
				return
			}
			if v.outcome != refused {
				b.operations = repeatable(requests)
			}
		}
		if !awaitRetry(ctx, routeCtx) {
			return
		}
	}
}

// deliverInTerm resends a batch until it is committed, or until the leader of b.term can no longer
// be reached. It watches this node's log across all attempts. When a leader dies, a follower first
// tries to reach it through another peer, which cannot know the outcome of the earlier attempts.
// Only the follower's own log can then show that the batch was never committed.
func (s *Service) deliverInTerm(ctx context.Context, b *batch) verdict {
	w := s.applied.watch(b)
	if w == nil {
		return verdict{outcome: refused}
	}
	defer s.applied.unwatch(b.batchID, w)
	inDoubt := false // whether an attempt may have reached the leader
	for {
		route, routeCtx := s.Route()
		switch {
		case route.Way == group.Fail:
			return verdict{outcome: unknown}
		case route.Way == group.Wait:
		case route.Term != b.term && inDoubt:
			return s.resolveDoubt(ctx, w)
		case route.Term != b.term:
			return verdict{outcome: refused}
		default:
			b.floor = s.floor()
			v := s.attempt(ctx, b)
			if v.outcome == committed {
				return v
			}
			inDoubt = inDoubt || v.outcome != refused
		}
		if !awaitRetry(ctx, routeCtx) {
			return verdict{outcome: unknown}
		}
	}
}

// resolveDoubt waits briefly for this node's log to show the outcome of a batch whose term has
// ended. The wait is needed because a peer can announce the next term just before that term's first
// entry arrives.
func (s *Service) resolveDoubt(ctx context.Context, w *waiter) verdict {
	if s.NonVoter {
		return verdict{outcome: unknown}
	}
	select {
	case v := <-w.verdict:
		return v
	case <-time.After(resendAfter):
	case <-ctx.Done():
	}
	return verdict{outcome: unknown}
}

// awaitRetry waits for retryAfter, or until the route changes. It returns false if ctx has ended.
func awaitRetry(ctx, routeCtx context.Context) bool {
	select {
	case <-ctx.Done():
	case <-routeCtx.Done():
	case <-time.After(retryAfter):
	}
	return ctx.Err() == nil
}

// repeatable returns the operations of requests, with an empty placeholder for each operation that
// could count twice. The leader skips the placeholders, so those operations stay undecided.
func repeatable(requests []*request) (operations [][]byte) {
	for _, r := range requests {
		if r.isIdempotent {
			operations = append(operations, r.operations...)
		} else {
			operations = append(operations, make([][]byte, len(r.operations))...)
		}
	}
	return operations
}

// handOut gives each request its results from the verdict of a committed batch.
func handOut(v *verdict, requests []*request) {
	rest := v.results
	for _, r := range requests {
		r.results, rest = rest[:len(r.operations)], rest[len(r.operations):]
		r.entry = v.number
	}
}

// attempt sends a batch over the current route, and waits for the verdict. It refuses the batch if
// that route does not lead to the leader of b.term.
func (s *Service) attempt(ctx context.Context, b *batch) verdict {
	route, _ := s.Route()
	switch {
	case route.Term != b.term || route.Way < group.Local:
		return verdict{outcome: refused}
	case route.Way == group.Relayed:
		return s.call(ctx, route, b)
	}
	return s.sendToLeader(ctx, b)
}

// sendToLeader passes a batch to the leader's loop, locally or over a stream, and waits until this
// node's log shows the outcome. The leader sends no response, because the results arrive in the
// committed entry.
func (s *Service) sendToLeader(ctx context.Context, b *batch) verdict {
	w := s.applied.watch(b)
	if w == nil {
		return verdict{outcome: refused}
	}
	defer s.applied.unwatch(b.batchID, w)
	resend := time.NewTicker(resendAfter)
	defer resend.Stop()
	for {
		route, routeCtx := s.Route()
		switch {
		case route.Way == group.Local && route.Term == b.term:
			s.offer(new(*b))
		case route.Way == group.Direct && route.Term == b.term:
			s.Send(route.Leader, b.encode())
		case route.Way == group.Fail, route.Way == group.Relayed && route.Term == b.term:
			w.tell(verdict{outcome: unknown})
		}
		select {
		case v := <-w.verdict:
			return v
		case <-ctx.Done():
			return verdict{outcome: unknown}
		case <-routeCtx.Done():
		case <-resend.C:
			if route.Way == group.Relayed { // this node is not receiving entries, so its log will not show the outcome
				w.tell(verdict{outcome: unknown})
			}
		}
	}
}

// call sends a batch in a gossip call, and returns the verdict in the response. The recipient is a
// peer that applies the log.
func (s *Service) call(ctx context.Context, route group.Route, b *batch) verdict {
	to, ok := s.member(route.To)
	if !ok {
		return verdict{outcome: refused}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.tasks.Go(func() {
		s.awaitOtherPeer(ctx, route.To)
		cancel()
	})
	response, err := s.Peers.Call(ctx, to, peerapi.MethodDecide, b.encode())
	if err != nil {
		return verdict{outcome: unknown}
	}
	v, err := decodeVerdict(response)
	if err != nil {
		return verdict{outcome: unknown}
	}
	if v.outcome == committed {
		// Merge the effects now, so that reads on this node show them. An error is harmless,
		// because gossip delivers them too.
		_, _ = s.Reservations.MergeLogged(v.effects.Buckets, v.effects.Records)
	}
	return v
}

// awaitOtherPeer returns when ctx ends, or resendAfter after the route has moved away from peer.
// The delay gives a peer that is still alive time to respond.
func (s *Service) awaitOtherPeer(ctx context.Context, peer uint64) {
	var lastChance <-chan time.Time
	for {
		route, routeCtx := s.Route()
		if lastChance == nil && route.Way != group.Wait && route.To != peer {
			lastChance = time.After(resendAfter)
		}
		select {
		case <-routeCtx.Done():
		case <-lastChance:
			return
		case <-ctx.Done():
			return
		}
	}
}

// answerDecide handles the call of a node that does not apply the log. It passes the batch to the
// leader, and responds with the verdict.
func (s *Service) answerDecide(request []byte) ([]byte, error) {
	b, err := decodeBatch(bytes.Clone(request))
	if err != nil {
		return nil, err
	}
	route, _ := s.Route()
	v := verdict{outcome: refused}
	if b.term == route.Term && (route.Way == group.Local || route.Way == group.Direct) {
		ctx, cancel := context.WithTimeout(s.life, Deadline)
		defer cancel()
		v = s.sendToLeader(ctx, &b)
	}
	v = s.recall(&b, v)
	return v.encode(), nil
}

// recall returns the verdict to send for a batch that this node has relayed. Gossip repeats a call
// whose response was lost. If the term has ended meanwhile, the repeated call is refused, and the
// sender would resend a batch that was already committed. So recall remembers every other verdict
// for Deadline, and returns it in place of a later refusal.
func (s *Service) recall(b *batch, latest verdict) verdict {
	key := struct {
		batchID
		group.Term
	}{b.batchID, b.term}
	if latest.outcome != refused {
		s.relayed.Store(key, latest)
		time.AfterFunc(Deadline, func() { s.relayed.Delete(key) })
	} else if earlier, ok := s.relayed.Load(key); ok {
		return earlier.(verdict)
	}
	return latest
}
