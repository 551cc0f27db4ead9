package strict

import (
	"slices"
	"time"

	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/private"
	"github.com/openclaw/edge/node/internal/strict/group"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/reserve"
)

const (
	maxWaiting = 20_000 // requests on one node. More are denied at once

	// A batch is sent when none is under way, when it is full, or after batchDelay.
	batchDelay   = time.Millisecond
	streamWeight = 32 << 10 // of a full batch
	packetWeight = 1000     // the same if it is relayed, so that the response fits into a packet
)

// request is one or more operations that wait for the leader. They stay in one batch, in order.
type request struct {
	operations   [][]byte
	writes       []durable.Batch // see batch
	after        uint64          // see batch
	term         group.Term      // if it is not zero, the request is alone in its batch, and is sent in no other term
	weight       int
	isIdempotent bool // it counts once, even if it is executed twice
	isDeferrable bool // gossip can deliver it later, so its caller does not wait for an election
	at           time.Time

	done    chan struct{} // closed when what follows is set
	results [][]byte      // nil: undecided
	entry   uint64        // the number of its entry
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

// floor returns the lowest ID of a batch that is not finished.
func (s *Service) floor() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := &s.queue
	if len(q.open) > 0 {
		return q.open[0]
	}
	return q.lastID + 1
}

// Forward has the leader carry out an operation, and waits for at most Deadline. It returns false if there was no decision.
func (s *Service) Forward(op *limiter.Operation) bool {
	began := time.Now()
	encoded := s.encodeOperation(op)
	var result []byte
	if op.Kind.Takes() && s.repeatsDenials() && (!hasKey(op) || !(reserve.Keyed{R: s.Reservations}).Knows(op)) {
		var repeated bool
		if result, repeated = s.repeatOrSubmit(op, encoded, began); repeated {
			s.metrics.count("repeated", began)
			return true
		}
	} else {
		if mayFreeTokens(op) {
			s.denials.clear()
		}
		result = s.submit(op, encoded, began)
	}
	decided := decodeResult(result, op)
	s.countResult(decided, began)
	if !decided && op.Kind == limiter.OpShare && len(op.Asks) > 0 { // usage without a key may be on no other node
		s.journal(op.Asks, nil)
	}
	return decided
}

// mayFreeTokens returns false for the usage of unlimited customers, which is too frequent to clear the denials for.
func mayFreeTokens(op *limiter.Operation) bool {
	return op.Kind != limiter.OpShare || len(op.Reservations) > 0 || limiter.NeedsCoordinator(op.Asks)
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
	r := &request{operations: [][]byte{encoded}, weight: weightOf(op, encoded), isDeferrable: op.Kind == limiter.OpShare || op.Kind == limiter.OpCharge}
	r.isIdempotent = hasKey(op) || op.Kind == limiter.OpShare || op.Kind == private.OpRenew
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
	way, fullWeight := s.way(), packetWeight
	if way == group.Fail || way == group.Wait && r.isDeferrable {
		return nil
	}
	if way == group.Local || way == group.Direct {
		fullWeight = streamWeight
	}
	s.mu.Lock()
	q := &s.queue
	if !s.running || q.waiting >= maxWaiting {
		s.mu.Unlock()
		return nil
	}
	if q.weight+r.weight > fullWeight {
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
	q.next, q.weight, q.timer = nil, 0, nil
	if len(requests) == 0 {
		return
	}
	q.lastID++
	b := &batch{batchID: batchID{s.Writer, q.lastID}}
	q.open = append(q.open, b.serial)
	finish := func() {
		q.open = slices.DeleteFunc(q.open, func(id uint64) bool { return id == b.serial })
		q.waiting -= len(requests)
		for _, r := range requests {
			close(r.done)
		}
	}
	if !s.running {
		finish()
		return
	}
	s.tasks.Go(func() {
		s.deliver(b, requests)
		s.mu.Lock()
		defer s.mu.Unlock()
		finish()
		s.launch()
	})
}
