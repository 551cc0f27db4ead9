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
	"github.com/openclaw/edge/node/internal/support/delay"
)

const (
	sendFor = 10 * time.Second // a pass starts no request after this long, so that the next one finds new events

	// confirmAfter is how long an event must stay due. A bucket can reach this node before the
	// reservation or the plan that explains its usage.
	confirmAfter = 2 * time.Second

	orderedFor  = time.Second // how long a bucket's next event, or the next pass, waits for a response
	maxFailures = 16          // consecutive failed early retries after which a pass starts no more early retries
)

// pass is one scan for undelivered events, and the sending of those events.
type pass struct {
	*Sender
	to   *config.Webhook
	pace *throttle

	left    atomic.Int64 // the number of events that are still undelivered
	retries atomic.Int64 // the number of failed early retries since the last successful request
}

// run scans for events and sends them. It returns the time that it spent sending.
func (p *pass) run(ctx context.Context) time.Duration {
	size := int(p.pace.maxRate * sendFor.Seconds())
	p.noteCompleteness()
	found := p.scan(size)
	if found.any { // members are asked only when there is something to send
		if senders := p.findSenders(ctx); !slices.Equal(senders, p.senders) {
			p.senders = senders
			found = p.scan(size)
		}
	}
	p.left.Store(int64(found.events))
	first := make([]due, len(found.batch))
	for i, c := range found.batch {
		first[i] = p.inspect(c.bucketID)
		p.left.Add(int64(len(first[i].events) - c.events - p.markDone(c.bucketID, &first[i])))
	}
	if len(first) == 0 || !delay.Sleep(ctx, confirmAfter) {
		return 0
	}
	began := time.Now()
	p.deliverAll(ctx, found.batch, first)
	return time.Since(began)
}

// deliverAll sends the events of a batch until the pass's time is up. first[i] is the result of
// inspecting batch[i] before the confirmAfter delay. The requests for one bucket start in order.
func (p *pass) deliverAll(ctx context.Context, batch []candidate, first []due) {
	starting, cancel := context.WithTimeout(ctx, sendFor)
	defer cancel()
	var buckets sync.WaitGroup
	defer buckets.Wait()
	for i, c := range batch {
		events := p.selectEvents(c.bucketID, &first[i])
		if len(events) == 0 {
			continue
		}
		release := p.acquire(starting)
		if release == nil {
			return
		}
		buckets.Go(func() {
			for release != nil {
				p.start(ctx, c.bucketID, events[0], release)
				if events = events[1:]; len(events) == 0 {
					return
				}
				release = p.acquire(starting)
			}
		})
	}
}

// selectEvents returns the events of a bucket that this pass sends.
func (p *pass) selectEvents(id bucketID, d *due) (events []epochEvent) {
	for _, e := range d.events {
		e := epochEvent{d.epoch, e}
		if rank := p.attempts.get(id, e).priority(); rank < early || rank == early && p.retries.Load() < maxFailures {
			events = append(events, e)
		}
	}
	return events
}

// acquire waits until a request may start, like throttle.acquire. It also returns nil if a config
// change has replaced the receiver.
func (p *pass) acquire(ctx context.Context) (release func()) {
	if release = p.pace.acquire(ctx); release != nil && p.receiver.Load() != p.to {
		release()
		return nil
	}
	return release
}

// start sends an event in the background, and waits up to orderedFor.
func (p *pass) start(ctx context.Context, id bucketID, e epochEvent, release func()) {
	wait, done := context.WithCancel(ctx)
	defer done()
	p.inFlight.Go(func() {
		defer done()
		defer release()
		p.deliver(ctx, id, e)
	})
	delay.Sleep(wait, orderedFor)
}

// deliver sends an event if it is still due, and records the result.
func (p *pass) deliver(ctx context.Context, id bucketID, e epochEvent) {
	d := p.inspect(id) // check again just before sending: the customer may have been erased, or another node may have sent the event
	if d.epoch != e.epoch || !slices.Contains(d.events, e.event) {
		p.left.Add(-1)
		return
	}
	last, started := p.attempts.get(id, e), time.Now()
	p.attempts.set(id, e, attempt{inFlight: true})
	m := message{e.id(p.cfg.Cluster, id, d.epoch), payload{eventTypes[e.marker], p.cfg.Limiter.Now().UTC().Truncate(time.Second), d.describe(e.event)}}
	isEarly := last.priority() == early
	err := post(ctx, p.client, p.to, &m)
	p.pace.observe(started, err)
	switch rejected := rejectionOf(err); {
	case err == nil:
		p.requests.WithLabelValues("ok").Inc()
		p.retries.Store(0)
	case rejected.status == http.StatusGone:
		p.requests.WithLabelValues("failed").Inc()
		p.cfg.Log.Warn("webhook: the receiver responded with status 410; the event is not retried",
			"id", m.id, "type", m.Type, "limit", id.limit, "key", id.key)
	default:
		p.requests.WithLabelValues("failed").Inc()
		p.lastErr.Store(&err)
		p.attempts.set(id, e, attempt{failures: last.failures + 1, failedAt: time.Now(), retryAfter: rejected.retryAfter})
		if rejected.isOverload() {
			p.retries.Add(maxFailures)
		} else if isEarly {
			p.retries.Add(1)
		}
		return
	}
	p.left.Add(-1)
	p.attempts.set(id, e, attempt{done: true})
	p.markDone(id, &d)
}

// markDone raises the bucket's markers for the events that are done, and returns the number of
// those events. A warning's marker also covers all lower thresholds, so it is raised only after the
// warnings for those are done.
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
