package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/delay"
)

const (
	defaultTTL    = time.Minute
	maxRenewalTTL = 30 * time.Minute // the longest ttl that a node accepts in a renewal

	// The attempts to settle take longer than skipFor in total, so that a node that was skipped
	// after a failure is tried again. All attempts start within exitWithin.
	settleAttempts = 4
	settlePause    = 750 * time.Millisecond

	// exitWithin is how long WithReservation waits for the settlement. After that it returns, and
	// the settlement is retried in the background.
	exitWithin = 3 * time.Second

	// used is the name of the only amount of a reservation on a single limit.
	used = "used"
)

// WithReservation reserves the estimate in r, and calls work if that is allowed. While work runs,
// the reservation is renewed at a third of ttl (0: one minute). It is settled when work returns or
// panics, even if ctx has ended: with the usage that work has reported, or else with the estimate.
// If no node responds, settling takes up to three seconds. It then continues in the background,
// which is logged and is not an error. Call [Client.Close] before the process exits.
//
// The Decision and the errors of reserving are those of [Client.Decide]. If work was called, the
// error joins its error and that of settling. A degraded reservation that is allowed calls work,
// but counts nothing.
//
// With r.Queue or r.MaxWait, it first waits as [Client.Wait] does. The ttl starts at the grant.
func (c *Client) WithReservation(ctx context.Context, r Request, ttl time.Duration, work func(s *Scope) error) (d *Decision, err error) {
	reserve, err := r.call("reserve")
	if err != nil {
		return nil, err
	}
	ttl = cmp.Or(ttl, defaultTTL)
	reserve.path += "&ttl=" + url.QueryEscape(ttl.String())
	poll := func() (outcome, error) { return c.reserveOnce(ctx, r, reserve) }
	var got outcome
	if r.Queue == nil && r.MaxWait == 0 {
		got, err = poll()
	} else {
		got, err = c.wait(ctx, r, reserve, poll)
	}
	if d = got.Decision; err != nil || !d.Allowed {
		return d, err
	} else if d.Degraded {
		return d, work(&Scope{Decision: *d})
	}

	r.Keys = maps.Clone(r.Keys) // the caller may reuse the map before a charge in the background
	s := newScope(*d, r)
	l := &lease{client: c, scope: s, request: r, strict: got.strict, granter: got.node, id: got.id, ttl: min(ttl, maxRenewalTTL), counted: map[string]int64{}}
	ctx = context.WithoutCancel(ctx)
	working, stop := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for delay.Sleep(working, l.ttl/3) {
			l.renew(ctx) // not canceled with the work, because the renewal's outcome would then be unknown
		}
	})
	defer func() {
		stop()
		if failed := errors.Join(s.misuse(), l.finish(ctx, &renewing)); failed != nil {
			err = errors.Join(err, failed)
		}
		if got.job != nil {
			c.jobs.settled(got.job.id, got.job.shares, time.Now())
		}
	}()
	return d, work(s)
}

// reserveOnce makes one reservation, without waiting. Like Decide, it returns denials and outages
// as a Decision.
func (c *Client) reserveOnce(ctx context.Context, r Request, reserve call) (outcome, error) {
	reserve.progress = &progress{key: cmp.Or(r.IdempotencyKey, generateKey())}
	res, err := c.open(ctx, reserve, r.Amounts)
	if err != nil {
		d, err := c.decisionFor(r, err)
		return outcome{Decision: d}, err
	}
	return outcome{Decision: &Decision{Result: res.Result}, id: res.ID, node: reserve.granter, strict: reserve.strict}, nil
}

// Scope is a reservation in use. Any goroutine may report usage until the function that received
// the Scope returns. An invalid report is ignored, and makes WithReservation return an error.
type Scope struct {
	Decision Decision // the decision that allowed the work

	group    bool
	estimate map[string]int64

	mu       sync.Mutex // guards the rest
	reported map[string]int64
	invalid  error // the first invalid report
}

func newScope(d Decision, r Request) *Scope {
	s := &Scope{Decision: d, group: len(d.Limits) > 0 || d.Limit != r.Limit, estimate: maps.Clone(r.Amounts), reported: map[string]int64{}}
	if !s.group {
		s.estimate = map[string]int64{used: cmp.Or(r.Cost, 1)}
		for _, n := range r.Amounts { // a node accepts only the limit's own amount
			s.estimate[used] = n
		}
	}
	return s
}

// Report sets the total usage so far of a single limit. Usage that a renewal has already recorded
// is not refunded.
func (s *Scope) Report(total int64) { s.ReportAmounts(map[string]int64{used: total}) }

// ReportAmounts is Report for named amounts. An amount that is never reported is settled with its
// estimate.
func (s *Scope) ReportAmounts(totals map[string]int64) {
	if s.Decision.Degraded {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, n := range totals {
		if !s.group && len(totals) == 1 {
			name = used
		}
		if _, ok := s.estimate[name]; !ok || n < 0 {
			s.invalid = cmp.Or(s.invalid,
				fmt.Errorf("client: ignored the report %s=%d: expected an amount that was reserved, and a total of 0 or more", name, n))
			continue
		}
		s.reported[name] = n
	}
}

func (s *Scope) misuse() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.invalid
}

// beyond returns, for each amount, how far the reported usage exceeds the usage in the map counted.
// If final is true, an amount that was never reported uses its estimate.
func (s *Scope) beyond(counted map[string]int64, final bool) map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	rest := map[string]int64{}
	for name, estimate := range s.estimate {
		total, ok := s.reported[name]
		if !ok && final {
			total = estimate
		}
		rest[name] = max(total-counted[name], 0)
	}
	return rest
}

// lease tracks the reservation behind a Scope, and the usage that the nodes have recorded for it.
// It is owned by the renewing goroutine, and afterwards by the goroutine that settles.
type lease struct {
	client  *Client
	scope   *Scope
	request Request
	strict  bool
	granter *node // the node that granted the reservation
	ttl     time.Duration

	id      string
	counted map[string]int64 // usage that confirmed renewals have recorded
	pending map[string]int64 // usage of an unconfirmed renewal, which must be repeated unchanged; nil if there is none
	ended   bool             // a node has rejected a renewal

	// These fields are set by the first attempt to settle. After that, nothing is renewed, and
	// retries repeat each call unchanged.
	rest      map[string]int64 // the usage that is not recorded yet
	settling  map[string]int64 // the part of l.rest that the settlement reports; nil once it is settled
	chargeKey string
}

func (l *lease) renew(ctx context.Context) {
	if l.ended {
		return
	}
	renewal := &progress{inDoubt: l.pending != nil}
	if l.pending == nil {
		l.pending = l.scope.beyond(l.counted, false)
	}
	next, err := ask(ctx, l.client, call{path: renewPath(l.id, l.pending, l.ttl), failover: true, first: l.granter, progress: renewal}, renewed)
	switch {
	case err == nil:
		l.id = next.ID
		for name, n := range l.pending {
			l.counted[name] += n
		}
	case !errors.Is(err, ErrUnavailable):
		l.ended = true
		l.client.cfg.Logger.Warn("a reservation could not be renewed; its usage is recorded when the work ends", "limit", l.request.Limit, "err", err)
	}
	if err == nil || !renewal.inDoubt {
		l.pending = nil
	}
}

// finish waits for a running renewal, and then settles the reservation. If that takes longer than
// exitWithin, finish returns and the settlement continues in the background. No call is canceled,
// because its outcome would then be unknown.
func (l *lease) finish(ctx context.Context, renewing *sync.WaitGroup) error {
	var err error // the goroutine owns err and l until done is closed
	done := make(chan struct{})
	go func() {
		defer close(done)
		renewing.Wait()
		err = l.settle(ctx)
	}()
	cause := ErrUnavailable
	if l.client.window.await(done, exitWithin) {
		cause = err
		if err == nil {
			return nil
		} else if !isTemporary(err) {
			return fmt.Errorf("client: the reservation was not settled: %w", err)
		}
	}
	l.client.backlog.add(func() error {
		select {
		case <-done:
		default:
			return ErrUnavailable
		}
		if isTemporary(err) {
			err = l.settleOnce(ctx, true)
		}
		return err
	})
	l.client.cfg.Logger.Warn("a settlement continues in the background", "limit", l.request.Limit, "err", cause)
	// The settlement continues in the background, so report no error. A caller might react to one
	// by charging the usage, which would count it twice.
	return nil
}

// settle records the rest of the usage, and releases the reservation.
func (l *lease) settle(ctx context.Context) error {
	err := l.settleOnce(ctx, false)
	for attempt := 2; attempt <= settleAttempts && isTemporary(err); attempt++ {
		time.Sleep(settlePause)
		err = l.settleOnce(ctx, attempt == settleAttempts)
	}
	return err
}

// settleOnce makes one attempt to settle, resuming where the previous attempt failed. A pending
// renewal is repeated first, because only its response has the reservation's current ID. If the
// last attempt gets no such response, it settles the old ID with the renewal's usage, which counts
// once whether or not the renewal was applied, and charges the remaining usage separately.
func (l *lease) settleOnce(ctx context.Context, last bool) error {
	if l.rest == nil {
		if l.pending != nil {
			l.renew(ctx)
			if l.pending != nil && !l.ended && !last {
				return ErrUnavailable
			}
		}
		l.rest = l.scope.beyond(l.counted, true)
		l.settling = l.pending
		l.chargeKey = generateKey()
		if l.pending == nil {
			l.settling = maps.Clone(l.rest)
		}
	}
	if l.settling != nil {
		switch status, err := l.sendSettlement(ctx, l.settling); {
		case l.pending != nil && isForgotten(err):
			l.client.cfg.Logger.Warn("the nodes no longer know whether a renewal has counted, so its usage is not charged",
				"limit", l.request.Limit, "usage", l.pending)
			l.deduct()
		case hasStatus(err, http.StatusGone):
		case err != nil:
			return err
		case status == http.StatusAccepted:
			l.confirmLater(ctx, l.settling)
			l.deduct()
		default:
			l.deduct()
		}
		l.settling = nil
	}
	return l.charge(ctx, l.rest, l.chargeKey)
}

// sendSettlement settles the reservation, and returns the HTTP status on success. For a strict
// limit, it returns errUnconfirmed until the settlement has been applied.
func (l *lease) sendSettlement(ctx context.Context, usage map[string]int64) (status int, err error) {
	settlement := call{path: "/v1/settle/" + url.PathEscape(l.id) + "?" + query(usage), failover: true, first: l.granter, progress: &progress{strict: l.strict}}
	got, err := ask(ctx, l.client, settlement, func(resp *http.Response, s *api.Settled) bool {
		status = resp.StatusCode
		return s.ID == l.id
	})
	if err == nil && l.strict && !got.Applied {
		return 0, errUnconfirmed
	}
	return status, err
}

// deduct subtracts the settled usage from l.rest, so that it is not also charged.
func (l *lease) deduct() {
	for name, n := range l.settling {
		l.rest[name] = max(l.rest[name]-n, 0)
	}
}

// isForgotten reports whether err says that a reservation expired too long ago for the nodes to
// remember it. Unlike a reservation that was lost in a crash, it may have been renewed, so its
// usage may have counted.
func isForgotten(err error) bool {
	refused, ok := errors.AsType[*CallError](err)
	return ok && refused.Status == http.StatusGone && refused.Code == api.CodeReservationExpired
}

func hasUsage(amounts map[string]int64) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(amounts)), func(n int64) bool { return n > 0 })
}

// charge records the rest of the usage without the reservation.
func (l *lease) charge(ctx context.Context, rest map[string]int64, idempotencyKey string) error {
	if !hasUsage(rest) {
		return nil
	}
	r, suffix := l.request, ""
	r.Cost, r.Amounts = rest[used], nil
	if l.scope.group {
		r.Cost = 0 // the reservation has counted the request
		r.Amounts = rest
		suffix = "&cost=0"
	}
	path, err := r.path("charge")
	if err == nil {
		_, err = l.client.charge(ctx, call{path: path + suffix, failover: true, progress: &progress{key: idempotencyKey}})
	}
	if errors.Is(err, ErrOutcomeUnknown) && l.client.keys.Load() == keysHonored {
		return errors.Join(err, ErrUnavailable) // marks the error as temporary, because the key makes a retry safe
	}
	return err
}
