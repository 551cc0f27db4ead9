// Package webhook sends usage events: quota.warning, quota.exhausted and quota.closed.
//
// Events are derived from state. A node compares the usage in each bucket with the bucket's replicated markers (crdt.Marker), and raises a marker
// after a 2xx response. So takes do no work for webhooks, and there is no outbox that a crash could lose. Delivery is at least once.
//
//	sender.go   the rounds, their rate and their backoff
//	scan.go     which buckets have events
//	event.go    what the events are, with their IDs and bodies
//	senders.go  which node sends for a key
//	request.go  one signed HTTP request
package webhook

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/refill"
	"github.com/openclaw/edge/node/reserve"
)

const (
	minPause = 5 * time.Second  // between rounds
	maxPause = 20 * time.Second // while all requests fail
	sendFor  = 10 * time.Second // a round starts no bucket after this long, so that the next one finds new events

	// confirmAfter is how long an event must stay due. A bucket can reach this node before the reservation or the plan that explains its usage.
	confirmAfter = 2 * time.Second

	maxInFlight = 16
	maxFailures = 16      // in a row end a round
	maxFailed   = 100_000 // buckets that are remembered as failed; further ones are retried like new ones
)

// Config is what a Sender needs from its node.
type Config struct {
	Cluster, Node string
	Limiter       *limiter.Limiter
	Reservations  *reserve.Reservations
	Refill        *refill.Clock
	View          func() *gossip.View
	Ask           func(context.Context, gossip.Member) error // calls Answer on a member
	Transport     http.RoundTripper                          // nil: the network
	Log           *slog.Logger
}

// Sender delivers the events of the keys that its node owns. It does nothing until Configure gives it a receiver.
type Sender struct {
	cfg      Config
	client   *http.Client
	receiver atomic.Pointer[config.Webhook]
	backlog  prometheus.Gauge
	requests *prometheus.CounterVec

	// Run's goroutine owns the rest.
	senders     []string // see findSenders
	failed      map[bucketID]bool
	activeSince time.Time
	completeAt  time.Time // see noteCompleteness
	loggedAt    time.Time // of the last failure in the log; zero: delivery works
}

// New returns a Sender without a receiver.
func New(cfg Config) *Sender {
	s := &Sender{
		cfg: cfg, client: newClient(cfg.Transport),
		backlog: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "openclaw_webhook_backlog",
			Help: "Webhook events that this node had yet to deliver at the end of its last round of requests.",
		}),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "openclaw_webhook_requests_total",
			Help: "Webhook requests that this node has sent, by result.",
		}, []string{"result"}),
	}
	s.requests.WithLabelValues("ok")
	s.requests.WithLabelValues("failed")
	return s
}

// Metrics returns the collectors to register.
func (s *Sender) Metrics() []prometheus.Collector {
	return []prometheus.Collector{s.backlog, s.requests}
}

// Configure sets the receiver, which the caller must not change afterwards. nil turns webhooks off.
func (s *Sender) Configure(receiver *config.Webhook) { s.receiver.Store(receiver) }

// isActive is false while the node is starting, as it may lack markers, plans and reservations.
func (s *Sender) isActive() bool {
	return s.receiver.Load() != nil && s.cfg.Limiter.CaughtUp() && s.cfg.Limiter.KnowsTime()
}

// Run sends events in rounds until ctx ends. Each round has up to maxInFlight goroutines, and waits for them.
func (s *Sender) Run(ctx context.Context) {
	defer s.client.CloseIdleConnections()
	for pause := minPause; sleep(ctx, pause); {
		receiver := s.receiver.Load()
		if receiver == nil || !s.isActive() {
			s.backlog.Set(0)
			continue
		}
		r := &round{Sender: s, to: receiver}
		r.run(ctx)
		switch {
		case r.delivered == 0 && r.lastErr != nil:
			pause = min(max(minPause, 2*pause), maxPause)
		case r.delivered > 0 && r.left > 0 && r.lastErr == nil:
			pause = 0 // only the rate holds the rest back
		default:
			pause = minPause
		}
		if ctx.Err() == nil {
			s.report(r)
		}
	}
}

// report updates the backlog, and logs failures at most once a minute.
func (s *Sender) report(r *round) {
	s.backlog.Set(float64(r.left))
	switch {
	case r.lastErr != nil && time.Since(s.loggedAt) >= time.Minute:
		s.loggedAt = time.Now()
		s.cfg.Log.Warn("webhook: delivery failed; retrying", "backlog", r.left, "err", r.lastErr)
	case r.left == 0 && !s.loggedAt.IsZero():
		s.loggedAt = time.Time{}
		s.cfg.Log.Info("webhook: no events are waiting any more")
	}
}

// round is one scan, and the delivery of its batch.
type round struct {
	*Sender
	to   *config.Webhook
	pace *rate.Limiter

	mu        sync.Mutex // guards the rest and Sender.failed while requests are in flight
	left      int        // events that are not delivered
	delivered int
	failures  int // in a row
	lastErr   error
}

func (r *round) run(ctx context.Context) {
	perSecond := int(cmp.Or(r.to.MaxRate, config.DefaultWebhookRate))
	size := perSecond * int(sendFor/time.Second)
	r.pace = rate.NewLimiter(rate.Limit(perSecond), 1)
	r.noteCompleteness()
	found := r.scan(size)
	if !found.any {
		return
	}
	if senders := r.findSenders(ctx); !slices.Equal(senders, r.senders) { // members are asked only when there is something to send
		r.senders = senders
		found = r.scan(size)
	}
	r.left = found.events
	first := make([]due, len(found.batch))
	for i, c := range found.batch {
		first[i] = r.inspect(c.bucketID)
		r.left -= c.events - len(first[i].events)
	}
	if len(first) > 0 && sleep(ctx, confirmAfter) {
		r.deliverAll(ctx, found.batch, first)
	}
}

// deliverAll delivers a batch, whose earlier inspections are in first, until the round's time is up or the receiver keeps failing.
func (r *round) deliverAll(ctx context.Context, batch []candidate, first []due) {
	var next atomic.Int64
	var workers sync.WaitGroup
	end := time.Now().Add(sendFor)
	for range min(maxInFlight, len(batch)) {
		workers.Go(func() {
			for ctx.Err() == nil && time.Now().Before(end) && !r.isFailing() && r.receiver.Load() == r.to {
				i := int(next.Add(1)) - 1
				if i >= len(batch) {
					return
				}
				if len(first[i].events) > 0 {
					r.deliver(ctx, batch[i].bucketID, &first[i])
				}
			}
		})
	}
	workers.Wait()
}

// deliver sends the events of one bucket in order, and stops at the first failure.
func (r *round) deliver(ctx context.Context, id bucketID, first *due) {
	left := len(first.events)
	for left > 0 {
		if r.pace.Wait(ctx) != nil || r.receiver.Load() != r.to {
			return
		}
		d := r.inspect(id) // just before the request: the customer may have been erased, or another node may have sent the event
		if d.confirm(first); len(d.events) == 0 {
			break
		}
		e := d.events[0]
		d.usage.Threshold = float64(e.percent) / 100
		if e.marker == crdt.MarkWarned && e.percent == 0 {
			d.usage.Below, d.usage.Remaining = d.window.WarnBelow, new(int64(max(0, *d.usage.Capacity-d.usage.Used)))
		}
		m := message{e.id(r.cfg.Cluster, id, d.epoch), payload{eventTypes[e.marker], r.cfg.Limiter.Now().UTC().Truncate(time.Second), d.usage}}
		err := post(ctx, r.client, r.to, &m)
		if r.count(id, err); err != nil {
			return
		}
		if d.window.Erasure(id.key).At == d.epoch.erasedAt { // otherwise the bucket is a new customer's
			r.cfg.Limiter.Mark(d.window, id.key, d.epoch.resetAt, e.marker, e.mark)
		}
		left--
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.left -= left // no longer due
}

// count records the result of a request.
func (r *round) count(id bucketID, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.requests.WithLabelValues("ok").Inc()
		r.left, r.delivered, r.failures = r.left-1, r.delivered+1, 0
		return
	}
	r.requests.WithLabelValues("failed").Inc()
	r.failures, r.lastErr = r.failures+1, err
	if len(r.failed) < maxFailed {
		r.failed[id] = true
	}
}

func (r *round) isFailing() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failures >= maxFailures
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
