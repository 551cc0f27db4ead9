package strict

import (
	"bytes"
	"context"
	"time"

	"github.com/openclaw/edge/node/internal/strict/group"

	"github.com/cespare/xxhash/v2"
)

const (
	retryAfter  = 20 * time.Millisecond  // after an attempt that has failed
	resendAfter = 400 * time.Millisecond // without a verdict, because a stream drops what it holds when it breaks
)

// deliver sets the results of a batch, unless its deadline passes or no majority is reachable. The leader executes a batch once in its term.
// So it can be sent again in that term, and in a later one if it was refused.
func (s *Service) deliver(b *batch, requests []*request) {
	ctx, cancel := context.WithDeadline(s.life, requests[0].at.Add(Deadline))
	defer cancel()
	for _, r := range requests {
		b.operations, b.writes, b.after = append(b.operations, r.operations...), append(b.writes, r.writes...), max(b.after, r.after)
	}
	b.edition = s.Limiter.Edition().Number
	for {
		route, routeCtx := s.Route()
		only := requests[0].term
		switch {
		case route.Way == group.Fail:
			return
		case route.Way == group.Wait:
		case only != (group.Term{}) && only != route.Term:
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

// deliverInTerm repeats a batch until it is committed, or its term has no route any more. It watches the log throughout: when a leader dies, a
// follower first tries a relay, and only its own log can then show that the batch was never executed.
func (s *Service) deliverInTerm(ctx context.Context, b *batch) verdict {
	w := s.applied.watch(b)
	if w == nil {
		return verdict{outcome: refused}
	}
	defer s.applied.unwatch(b.batchID, w)
	inDoubt := false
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

// resolveDoubt returns what this node's log says of a batch whose term has ended. A peer may have told of the next term just before its entry.
func (s *Service) resolveDoubt(ctx context.Context, w *waiter) verdict {
	if s.NonVoter || w.term.Log == 0 {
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

// awaitRetry pauses, at most until the route changes. It returns false if ctx has ended.
func awaitRetry(ctx, routeCtx context.Context) bool {
	select {
	case <-ctx.Done():
	case <-routeCtx.Done():
	case <-time.After(retryAfter):
	}
	return ctx.Err() == nil
}

// repeatable returns the operations of requests, with a gap for each that could count twice. Those stay undecided.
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

func handOut(v *verdict, requests []*request) {
	rest := v.results
	for _, r := range requests {
		r.results, r.entry, rest = rest[:len(r.operations)], v.number, rest[len(r.operations):]
	}
}

// attempt sends a batch in its term.
func (s *Service) attempt(ctx context.Context, b *batch) verdict {
	route, _ := s.Route()
	switch {
	case route.Term != b.term || route.Way < group.Local:
		return verdict{outcome: refused}
	case route.Way == group.Relayed || route.Way == group.Legacy:
		return s.call(ctx, route, b)
	}
	return s.sendToLeader(ctx, b)
}

// sendToLeader sends a batch, and waits until this node's log shows what has become of it.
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
			if route.Way == group.Relayed { // the entries of the new term do not arrive
				w.tell(verdict{outcome: unknown})
			}
		}
	}
}

// call sends a batch to a peer that applies the log, or to an older node.
func (s *Service) call(ctx context.Context, route group.Route, b *batch) verdict {
	to, ok := s.member(route.To)
	if !ok {
		return verdict{outcome: refused}
	}
	leader, _ := s.member(route.Leader)
	b.originName, b.leader, b.leaderName = xxhash.Sum64String(s.Node), route.Leader, xxhash.Sum64String(leader.Node)
	method := methodDecide
	if route.Way == group.Legacy && route.To != route.Leader {
		method = methodRelay
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.tasks.Go(func() {
		s.awaitOtherPeer(ctx, route.To)
		cancel()
	})
	response, err := s.Peers.Call(ctx, to, method, b.encode())
	if err != nil {
		return verdict{outcome: unknown}
	}
	v, err := decodeVerdict(response)
	if err != nil {
		return verdict{outcome: unknown}
	}
	if v.outcome == committed {
		_, _ = s.records().Merge(v.effects.Buckets, v.effects.Records) // so that reads on this node show it; gossip delivers it too
	}
	return v
}

// awaitOtherPeer returns when ctx ends, or shortly after requests have stopped going to a peer. If that is alive, its verdict comes first.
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

// answerDecide makes one attempt for a node that does not apply the log.
func (s *Service) answerDecide(request []byte) ([]byte, error) {
	received, err := decodeBatch(bytes.Clone(request))
	if err != nil {
		return nil, err
	}
	b, v := received, verdict{outcome: refused}
	route, _ := s.Route()
	if b.term.Log == 0 && b.leader == route.Leader { // an older node knows the leader under a term of its own election
		b.term = route.Term
	}
	if b.term == route.Term && (route.Way == group.Local || route.Way == group.Direct) {
		ctx, cancel := context.WithTimeout(s.life, Deadline)
		defer cancel()
		v = s.sendToLeader(ctx, &b)
	}
	v = s.recall(&received, v)
	return v.encode(&received), nil
}

// recall returns the verdict on a relayed batch, given that of the latest attempt. Gossip repeats a call whose response was lost. If the term has
// ended meanwhile, a refusal would make the sender repeat what was committed.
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
