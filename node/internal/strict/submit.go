package strict

import (
	"slices"
	"time"

	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/strict/group"
)

const (
	maxWaiting = 20_000 // pending requests on one node; further requests are denied at once

	// The next batch is sent when no other batch is in flight, when it is full, or after
	// batchDelay. Weights are estimated bytes: see weightOf.
	batchDelay   = time.Millisecond
	streamWeight = 32 << 10 // weight of a full batch
	packetWeight = 1000     // weight of a full batch that is relayed, so that the response fits into a packet
)

// request is one or more operations that wait for the leader. They stay in one batch, in order.
type request struct {
	operations   [][]byte
	writes       []durable.Batch // see batch.writes
	after        uint64          // see batch.after
	term         group.Term      // if it is not zero, the request is alone in its batch, and is sent in no other term
	weight       int             // see weightOf
	isIdempotent bool            // the request counts once, even if it is executed twice
	isDeferrable bool            // gossip can deliver the usage later, so the caller does not wait for an election
	at           time.Time       // when the request was queued

	done    chan struct{} // closed once results and entry are final
	results [][]byte      // one for each operation, or nil if the request is undecided
	entry   uint64        // entry.number of the log entry that holds the results
}

// queue collects this node's requests into batches, and tracks the batches in flight.
type queue struct {
	next    []*request  // not sent yet
	weight  int         // total estimated bytes of the queued requests
	timer   *time.Timer // sends the queued requests after batchDelay
	open    []uint64    // serials of the batches in flight, ascending
	lastID  uint64      // serial of the last batch
	waiting int         // number of requests that are queued or in flight
}

// floor returns the lowest serial among this node's unfinished batches, or the next serial if all
// are finished.
func (s *Service) floor() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := &s.queue
	if len(q.open) > 0 {
		return q.open[0]
	}
	return q.lastID + 1
}

// deadlineOf returns when the caller of an operation stops waiting.
func deadlineOf(op *limiter.Operation, began time.Time) time.Time {
	latest := began.Add(Deadline)
	if len(op.Asks) == 0 || op.Asks[0].Deadline.IsZero() || op.Asks[0].Deadline.After(latest) {
		return latest
	}
	return op.Asks[0].Deadline
}

// Forward sends an operation to the leader, waits for at most Deadline or until the deadline of its
// asks, and stores the result in op. It returns false if there was no decision.
func (s *Service) Forward(op *limiter.Operation) bool {
	began := time.Now()
	encoded := s.encodeOperation(op)
	var decided bool
	if s.mayRepeatDenial(op) {
		var repeated bool
		decided, repeated = s.repeatOrSubmit(op, encoded, began)
		if repeated {
			s.metrics.count("repeated", began)
			return true
		}
	} else {
		if mayFreeTokens(op) {
			s.denials.clear()
		}
		decided = decodeResult(s.submit(op, encoded, began), op)
	}
	s.countResult(decided, began)
	// Usage without an idempotency key may exist only in this node's memory, so write it to disk.
	if !decided && op.Kind == limiter.OpShare && len(op.Asks) > 0 {
		s.journal(op.Asks, nil)
	}
	return decided
}

// mayRepeatDenial reports whether a cached denial may be the result of an operation. The retry of a
// request whose idempotency key has a record always goes to the leader, which replays the first
// response.
func (s *Service) mayRepeatDenial(op *limiter.Operation) bool {
	if !op.Kind.Takes() || !s.repeatsDenials() {
		return false
	}
	isRetry := hasKey(op) && reserve.Keyed{R: s.Reservations}.Knows(op)
	return !isRetry
}

// mayFreeTokens reports whether an operation has to clear the cached denials. It returns false only
// for the usage of unlimited customers, which frees nothing, and is so frequent that it would keep
// the cache empty.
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

// submit queues one operation and waits for it. It returns the encoded result, or nil if the
// operation is undecided.
func (s *Service) submit(op *limiter.Operation, encoded []byte, began time.Time) []byte {
	r := &request{
		operations:   [][]byte{encoded},
		weight:       weightOf(op, encoded),
		isIdempotent: hasKey(op) || op.Kind == limiter.OpShare || op.Kind == limiter.OpRenew,
		isDeferrable: op.Kind == limiter.OpShare || op.Kind == limiter.OpCharge,
	}
	if results := s.enqueue(r, deadlineOf(op, began)); results != nil {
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

// enqueue adds a request to the next batch, and waits for its encoded results. It returns nil if
// the request cannot be sent, or if there are no results by the deadline.
func (s *Service) enqueue(r *request, deadline time.Time) [][]byte {
	r.at = time.Now()
	r.done = make(chan struct{})
	way := s.way()
	if way == group.Fail || way == group.Wait && r.isDeferrable {
		return nil
	}
	fullWeight := packetWeight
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
	q.next = append(q.next, r)
	q.weight += r.weight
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
	// The caller's deadline is earlier than that of the batch if it has set one, or has already
	// waited for another request.
	if deadline.Sub(r.at) < Deadline-batchDelay {
		select {
		case <-r.done:
		case <-time.After(time.Until(deadline)):
			return nil
		}
	}
	<-r.done
	return r.results
}

// launch starts a goroutine that delivers the queued requests as one batch. If the service has
// stopped, it finishes them as undecided instead. Caller holds mu.
func (s *Service) launch() {
	q := &s.queue
	if q.timer != nil {
		q.timer.Stop()
	}
	requests := q.next
	q.next = nil
	q.weight = 0
	q.timer = nil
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
