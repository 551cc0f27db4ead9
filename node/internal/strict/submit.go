package strict

import (
	"context"
	"slices"
	"time"

	"github.com/openclaw/edge/node/internal/strict/election"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/reserve"
)

const (
	maxWaiting = 20_000 // requests on one node. More are denied at once

	// A batch is sent when none is under way, when it is full, or after batchDelay. It is full when the response may not fit into a packet.
	batchDelay  = time.Millisecond
	batchWeight = 1000

	retryAfter = 20 * time.Millisecond
)

// request is one or more operations that wait for the coordinator. They stay in one batch, in order.
type request struct {
	operations [][]byte
	weight     int
	once       bool // it must not be repeated in another term
	applied    bool // it has been applied here already, and gossip will deliver it, so it does not wait for an election
	at         time.Time
	done       chan struct{}
	results    [][]byte // nil: undecided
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
	if op.Kind.Takes() && !s.Coordinates() && (!hasKey(op) || !(reserve.Keyed{R: s.Reservations}).Knows(op)) {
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
	if s.countResult(decided, began); decided && op.Allowed && op.Kind == limiter.OpShare {
		if sent, err := decodeOperation(encoded); err == nil {
			s.records().Confirm(sent.shared.reservations)
		}
	}
	return decided
}

func (s *Service) countResult(decided bool, began time.Time) {
	if decided {
		s.metrics.count("decided", began)
	} else {
		s.metrics.count("undecided", began)
	}
}

// submit returns the encoded result of an operation, or nil.
func (s *Service) submit(op *limiter.Operation, encoded []byte, began time.Time) []byte {
	r := &request{operations: [][]byte{encoded}, weight: weightOf(op, encoded),
		once: !hasKey(op) && (op.Kind == limiter.OpCredit || op.Kind == limiter.OpReset), applied: op.Kind == limiter.OpShare || op.Kind == limiter.OpCharge}
	if results := s.enqueue(r, began); results != nil {
		return results[0]
	}
	return nil
}

// weightOf estimates the bytes that an operation adds to a response.
func weightOf(op *limiter.Operation, encoded []byte) int {
	weight := 2*len(encoded) + 40*len(op.Asks)
	if op.Kind == limiter.OpReserve || hasKey(op) {
		weight += 100 * len(op.Asks)
	}
	return weight
}

// enqueue returns the encoded results of a request, or nil if there are none by began plus Deadline.
func (s *Service) enqueue(r *request, began time.Time) [][]byte {
	r.at, r.done = time.Now(), make(chan struct{})
	s.mu.Lock()
	q := &s.queue
	if !s.running || s.route.Way == election.Fail || q.waiting >= maxWaiting || r.applied && s.route.Way == election.Wait {
		s.mu.Unlock()
		return nil
	}
	if q.weight+r.weight > batchWeight {
		s.launch()
	}
	q.next, q.weight = append(q.next, r), q.weight+r.weight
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
	return r.results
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
		b.operations = append(b.operations, r.operations...)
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
			if len(results) == len(b.operations) {
				for _, r := range requests {
					r.results, results = results[:len(r.operations)], results[len(r.operations):]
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
	rest := b.operations
	for _, r := range requests {
		if r.once {
			clear(rest[:len(r.operations)])
		}
		rest = rest[len(r.operations):]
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
	s.records().Confirm(v.changed.reservations)
	return v.results, false
}
