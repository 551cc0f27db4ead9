package strict

import (
	"context"
	"slices"
	"time"

	"github.com/openclaw/edge/node/internal/strict/election"
	"github.com/openclaw/edge/node/limiter"
)

const (
	maxWaiting = 20_000 // requests on one node. More are denied at once

	// A batch is sent when none is under way, when it is full, or after batchDelay. It is full when the response may not fit into a packet.
	batchDelay  = time.Millisecond
	batchWeight = 1000

	retryAfter = 20 * time.Millisecond
)

// request is an operation that waits for the coordinator.
type request struct {
	encoded []byte
	once    bool // it must not be repeated in another term
	at      time.Time
	done    chan struct{}
	result  []byte // nil: undecided
}

// queue is the requests of this node.
type queue struct {
	next    []*request // not sent yet
	weight  int        // of these
	timer   *time.Timer
	open    []uint64 // IDs of the batches under way, ascending
	lastID  uint64
	waiting int
}

func (q *queue) isEmpty() bool { return q.waiting == 0 }

// floor returns the lowest ID of a batch that is not finished.
func (q *queue) floor() uint64 {
	if len(q.open) > 0 {
		return q.open[0]
	}
	return q.lastID + 1
}

// Forward has the coordinator carry out an operation, and waits for at most Deadline. It returns false if there was no decision.
func (s *Service) Forward(op *limiter.Operation) bool {
	began := time.Now()
	encoded := s.encodeOperation(op)
	var result []byte
	if op.Kind.Takes() && !s.Coordinates() {
		var repeated bool
		if result, repeated = s.repeatOrSubmit(op, encoded, began); repeated {
			s.metrics.count("repeated", began)
			return true
		}
	} else {
		s.denials.clear()
		result = s.submit(op, encoded, began)
	}
	decided := decodeResult(result, op)
	if decided {
		s.metrics.count("decided", began)
	} else {
		s.metrics.count("undecided", began)
	}
	return decided
}

// submit returns the encoded result of an operation, or nil.
func (s *Service) submit(op *limiter.Operation, encoded []byte, began time.Time) []byte {
	r := &request{encoded: encoded, once: op.Kind == limiter.OpCredit || op.Kind == limiter.OpReset, at: time.Now(), done: make(chan struct{})}
	weight := 2*len(encoded) + 40*len(op.Asks)
	if op.Kind == limiter.OpReserve {
		weight += 100 * len(op.Asks)
	}
	s.mu.Lock()
	q := &s.queue
	// What is only shared has been applied here already, and gossip will deliver it.
	if !s.running || s.route.Way == election.Fail || q.waiting >= maxWaiting || op.Kind == limiter.OpShare && s.route.Way == election.Wait {
		s.mu.Unlock()
		return nil
	}
	if q.weight+weight > batchWeight {
		s.launch()
	}
	q.next, q.weight = append(q.next, r), q.weight+weight
	q.waiting++
	if len(q.open) == 0 {
		s.launch()
	} else if q.timer == nil {
		q.timer = time.AfterFunc(batchDelay, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.launch()
		})
	}
	s.mu.Unlock()
	if r.at.Sub(began) > batchDelay { // it has waited for another request already, so its deadline is earlier than that of its batch
		select {
		case <-r.done:
		case <-time.After(time.Until(began.Add(Deadline))):
			return nil
		}
	}
	<-r.done
	return r.result
}

// launch sends the requests that are queued as one batch. Caller holds mu.
func (s *Service) launch() {
	q := &s.queue
	if q.timer != nil {
		q.timer.Stop()
	}
	requests := q.next
	if q.next, q.weight, q.timer = nil, 0, nil; len(requests) == 0 {
		return
	}
	q.lastID++
	b := &batch{origin: s.self, id: q.lastID}
	q.open = append(q.open, b.id)
	finish := func() {
		q.open = slices.DeleteFunc(q.open, func(id uint64) bool { return id == b.id })
		q.waiting -= len(requests)
		for _, r := range requests {
			close(r.done)
		}
	}
	if !s.spawn(func() {
		s.deliver(b, requests)
		s.mu.Lock()
		defer s.mu.Unlock()
		finish()
		s.launch()
	}) {
		finish()
	}
}

// deliver sets the results of a batch, unless its deadline passes or no majority is reachable.
func (s *Service) deliver(b *batch, requests []*request) {
	deadline := requests[0].at.Add(Deadline)
	for _, r := range requests {
		b.operations = append(b.operations, r.encoded)
	}
	b.edition = s.Limiter.Edition().Number
	var maybeApplied election.Term // in which the batch may have been carried out
	for time.Now().Before(deadline) {
		s.mu.Lock()
		route, routeCtx, running := s.route, s.routeCtx, s.running
		b.floor = s.queue.floor()
		s.mu.Unlock()
		if route.Way == election.Fail || !running {
			return
		}
		ctx, cancel := context.WithDeadline(routeCtx, deadline)
		if route.Way != election.Wait {
			if maybeApplied != (election.Term{}) && maybeApplied != route.Term {
				dropUnrepeatable(b, requests)
			}
			results, refused := s.attempt(ctx, route, b)
			if len(results) == len(requests) {
				for i, r := range requests {
					r.result = results[i]
				}
				cancel()
				return
			}
			if !refused {
				maybeApplied = route.Term
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(retryAfter):
		}
		cancel()
	}
}

// dropUnrepeatable leaves credits and resets undecided. A take that counts twice only denies more, but these would allow more.
func dropUnrepeatable(b *batch, requests []*request) {
	for i, r := range requests {
		if r.once {
			b.operations[i] = nil
		}
	}
}

// attempt sends a batch once, and returns its results if they are confirmed. refused says that the coordinator has not carried it out.
func (s *Service) attempt(ctx context.Context, route election.Route, b *batch) (results [][]byte, refused bool) {
	var v verdict
	b.term, b.to = route.Term, election.Member{ID: route.Term.Node, Writer: route.Term.Writer}
	if route.Way == election.Local {
		b.canStore = false
		v = s.decide(ctx, b)
		return v.confirmedResults(), v.outcome == outcomeRefused
	}
	own, method := s.status(), methodDecide
	if b.canStore = own.Informed() && !own.Failing && !b.storeFailed; route.Way == election.Relayed {
		method = methodRelay
	}
	response, err := s.call(ctx, route.To, method, b.encode())
	if err == nil {
		v, err = decodeVerdict(response)
	}
	if err != nil {
		return nil, false
	}
	if v.outcome != outcomeStoreToConfirm {
		_ = s.store(v.changed) // so that reads on this node show it; gossip delivers it too
		return v.confirmedResults(), v.outcome == outcomeRefused
	}
	if briefly(ctx, func(ctx context.Context) error { return s.storeInTerm(ctx, v.term, v.changed) }) != nil {
		b.storeFailed = true
		return nil, false
	}
	return v.results, false
}
