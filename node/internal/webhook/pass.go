package webhook

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
)

const (
	sendFor = 10 * time.Second // a round starts no request after this long, so that the next one finds new events

	// confirmAfter is how long an event must stay due. A bucket can reach this node before the reservation or the plan that explains its usage.
	confirmAfter = 2 * time.Second

	orderedFor  = time.Second // how long a bucket's next event, or the next round, waits for a response
	maxFailures = 16          // consecutive failed early retries after which a round starts no more early retries
)

// round is one scan for undelivered events, and the sending of those events.
type round struct {
	*Sender
	to   *config.Webhook
	pace *throttle

	left    atomic.Int64 // the number of events that are still undelivered
	retries atomic.Int64 // the number of failed early retries since the last successful request
}

// run scans for events and sends them. It returns the time that it spent sending.
func (r *round) run(ctx context.Context) time.Duration {
	size := int(r.pace.maxRate * sendFor.Seconds())
	r.noteCompleteness()
	found := r.scan(size)
	if found.any { // members are asked only when there is something to send
		if senders := r.findSenders(ctx); !slices.Equal(senders, r.senders) {
			r.senders = senders
			found = r.scan(size)
		}
	}
	r.left.Store(int64(found.events))
	first := make([]due, len(found.batch))
	for i, c := range found.batch {
		first[i] = r.inspect(c.bucketID)
		r.left.Add(int64(len(first[i].events) - c.events - r.markDone(c.bucketID, &first[i])))
	}
	if len(first) == 0 || !sleep(ctx, confirmAfter) {
		return 0
	}
	began := time.Now()
	r.deliverAll(ctx, found.batch, first)
	return time.Since(began)
}

// deliverAll sends the events of a batch until the round's time is up. first[i] is the result of inspecting batch[i] before the confirmAfter
// delay. The requests for one bucket start in order.
func (r *round) deliverAll(ctx context.Context, batch []candidate, first []due) {
	starting, cancel := context.WithTimeout(ctx, sendFor)
	defer cancel()
	var buckets sync.WaitGroup
	defer buckets.Wait()
	for i, c := range batch {
		events := r.selectEvents(c.bucketID, &first[i])
		if len(events) == 0 {
			continue
		}
		release := r.acquire(starting)
		if release == nil {
			return
		}
		buckets.Go(func() {
			for release != nil {
				r.start(ctx, c.bucketID, events[0], release)
				if events = events[1:]; len(events) == 0 {
					return
				}
				release = r.acquire(starting)
			}
		})
	}
}

// selectEvents returns the events of a bucket that this round sends.
func (r *round) selectEvents(id bucketID, d *due) (events []epochEvent) {
	for _, e := range d.events {
		e := epochEvent{d.epoch, e}
		if p := r.attempts.get(id, e).priority(); p < early || p == early && r.retries.Load() < maxFailures {
			events = append(events, e)
		}
	}
	return events
}

// acquire waits until a request may start, like throttle.acquire. It also returns nil if a config change has replaced the receiver.
func (r *round) acquire(ctx context.Context) (release func()) {
	if release = r.pace.acquire(ctx); release != nil && r.receiver.Load() != r.to {
		release()
		return nil
	}
	return release
}

// start sends an event in the background, and waits up to orderedFor.
func (r *round) start(ctx context.Context, id bucketID, e epochEvent, release func()) {
	wait, done := context.WithCancel(ctx)
	defer done()
	r.inFlight.Go(func() {
		defer done()
		defer release()
		r.deliver(ctx, id, e)
	})
	sleep(wait, orderedFor)
}

// deliver sends an event if it is still due, and records the result.
func (r *round) deliver(ctx context.Context, id bucketID, e epochEvent) {
	d := r.inspect(id) // check again just before sending: the customer may have been erased, or another node may have sent the event
	if d.epoch != e.epoch || !slices.Contains(d.events, e.event) {
		r.left.Add(-1)
		return
	}
	last, started := r.attempts.get(id, e), time.Now()
	r.attempts.set(id, e, attempt{inFlight: true})
	m := message{e.id(r.cfg.Cluster, id, d.epoch), payload{eventTypes[e.marker], r.cfg.Limiter.Now().UTC().Truncate(time.Second), d.describe(e.event)}}
	isEarly := last.priority() == early
	err := post(ctx, r.client, r.to, &m)
	r.pace.observe(started, err)
	switch rejected := rejectionOf(err); {
	case err == nil:
		r.requests.WithLabelValues("ok").Inc()
		r.retries.Store(0)
	case rejected.status == http.StatusGone:
		r.requests.WithLabelValues("failed").Inc()
		r.cfg.Log.Warn("webhook: the receiver responded with status 410; the event is not retried", "id", m.id, "type", m.Type, "limit", id.limit, "key", id.key)
	default:
		r.requests.WithLabelValues("failed").Inc()
		r.lastErr.Store(&err)
		r.attempts.set(id, e, attempt{failures: last.failures + 1, failedAt: time.Now(), retryAfter: rejected.retryAfter})
		if rejected.isOverload() {
			r.retries.Add(maxFailures)
		} else if isEarly {
			r.retries.Add(1)
		}
		return
	}
	r.left.Add(-1)
	r.attempts.set(id, e, attempt{done: true})
	r.markDone(id, &d)
}

// markDone raises the bucket's markers for the events that are done, and returns the number of those events. A warning's marker also covers
// all lower thresholds, so it is raised only after the warnings for those are done.
func (s *Sender) markDone(id bucketID, d *due) (done int) {
	lacksWarning := false
	for i, e := range d.events {
		isWarning := e.marker == crdt.MarkWarned
		if !s.attempts.get(id, epochEvent{d.epoch, e}).done {
			lacksWarning = lacksWarning || isWarning
			continue
		}
		done++
		switch {
		case id.denied:
			s.denials.markSent(id, epochEvent{d.epoch, e})
		case isWarning && lacksWarning:
		case d.window.Erasure(id.key).At == d.epoch.erasedAt: // otherwise the customer was erased meanwhile, and the bucket has new usage
			s.cfg.Limiter.Mark(d.window, id.key, d.epoch.resetAt, e.marker, d.markAfter(i))
			if e.bought > 0 {
				s.cfg.Limiter.Mark(d.window, id.key, d.epoch.resetAt, crdt.MarkBought, e.bought)
			}
		}
	}
	return done
}
