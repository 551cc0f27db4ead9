package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/delay"
)

// firstBackoff is how soon a queued request is retried in an outage. The delay then doubles, up to
// a second.
const firstBackoff = 50 * time.Millisecond

// Wait waits until the request is allowed, to pace outbound calls. It returns the denial at once if
// waiting cannot help, or if the wait would exceed 24 days or r.MaxWait, or pass the deadline of
// ctx. If ctx is canceled, the error wraps that of ctx.
//
// Without r.Queue it repeats Decide, so callers are not served in order. Jitter spreads their retries.
//
// With r.Queue it waits for its turn in the cluster's queue. It retries outages, and never fails
// open. At the deadline the node decides, which takes a round trip, or five seconds if the node
// hangs. Cancellation takes effect immediately.
//
// Beyond [Config.MaxWaits], requests wait in memory. One that a node can grant at once does not
// wait until other keys are served, but it needs a free connection to ask. So if many keys reach
// their deadline together, Wait can return many round trips late, even with a grant. For a hard
// limit, cancel ctx.
func (c *Client) Wait(ctx context.Context, r Request) (*Decision, error) {
	take, err := r.call("take")
	if err != nil {
		return nil, err
	}
	got, err := c.wait(ctx, r, take, func() (outcome, error) {
		d, err := c.Decide(ctx, r)
		return outcome{Decision: d}, err
	})
	return got.Decision, err
}

// outcome is the decision on a take or a reservation.
type outcome struct {
	*Decision

	id     string     // the reservation's ID
	strict bool       // a node has said that the limit is strict
	job    *queuedJob // of a queued request
	node   *node      // the node that decided a queued request
}

// wait repeats a take or a reservation until it is allowed or its time is up. The function poll
// makes the call once, without a queue.
func (c *Client) wait(ctx context.Context, r Request, plain call, poll func() (outcome, error)) (outcome, error) {
	if r.Queue != nil {
		return c.waitInQueue(ctx, r, plain)
	}
	left := timeLeft(ctx, r.MaxWait)
	var denial outcome
	for {
		got, err := poll()
		if denial.Decision != nil && errors.Is(err, context.DeadlineExceeded) {
			return denial, nil
		}
		if err != nil || got.isFinal() {
			return got, err
		}
		denial = got
		pause, ok := withJitter(got.retryAfter(), left())
		if !ok {
			return got, nil
		}
		delay.Sleep(ctx, pause) // if ctx ends, the next attempt reports it
	}
}

// waitInQueue implements Client.wait for a request with a Queue. Before each attempt, it needs the
// permission of the scheduler, which bounds the number of open waits.
func (c *Client) waitInQueue(ctx context.Context, r Request, plain call) (got outcome, err error) {
	left := timeLeft(ctx, r.MaxWait)
	w, err := c.newWaiter(r, plain, left)
	if err != nil {
		return outcome{}, err
	}
	if ctx.Err() != nil {
		return outcome{}, fmt.Errorf("%w: %w", errAbandoned, ctx.Err())
	}
	defer w.leave(ctx)
	j := newQueuedJob(r, time.Now().Add(left()))
	c.jobs.add(j)
	defer func() { c.jobs.remove(j, err == nil && got.Allowed) }()

	// Only canceling ctx ends the wait. At its deadline a node decides, and a grant may be on its way.
	open, cancel := withoutDeadline(ctx)
	defer cancel()
	for backoff := firstBackoff; ; {
		state := c.awaitPermit(open, j)
		switch {
		case errors.Is(ctx.Err(), context.Canceled):
			return outcome{}, fmt.Errorf("%w: %w", errAbandoned, ctx.Err())
		case state == jobEnded:
			return lastDenial(r, j), nil
		}
		w.probe = state == jobProbing
		got, err = w.attempt(open)
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			return lastDenial(r, j), nil
		case err != nil, got.isFinal():
			got.job = j
			return got, err
		case w.probe && !got.Degraded:
			c.jobs.postpone(j, time.Now(), got)
			continue
		case w.probe:
			c.jobs.denyOverdue(got)
		}
		pause := got.retryAfter()
		if got.Degraded {
			pause, backoff = min(backoff, max(left()/2, firstBackoff)), min(2*backoff, time.Second)
		}
		pause, ok := withJitter(pause, left())
		if !ok {
			return got.clone(), nil
		}
		c.jobs.retry(j, time.Now(), pause, got)
	}
}

// withoutDeadline returns a context that ends if ctx is canceled, but not if it reaches its deadline.
func withoutDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	open, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			cancel()
		}
	})
	return open, func() {
		stop()
		cancel()
	}
}

// newQueuedJob returns the scheduler's job for r. Its cost is the largest amount, because only the
// nodes know which amount the queue's limit counts.
func newQueuedJob(r Request, deadline time.Time) *queuedJob {
	cost := max(1, r.Cost)
	for _, n := range r.Amounts {
		cost = max(cost, n)
	}
	rank := slices.Index([]api.Priority{api.PriorityHigh, api.PriorityNormal, api.PriorityLow}, cmp.Or(r.Queue.Priority, api.PriorityNormal))
	bucket := fmt.Sprintf("%q %q %q %q", r.Limit, r.Queue.Limit, r.Key, r.Keys) // maps are printed in order
	return &queuedJob{
		id:       lineID{tenantID{r.Queue.Tenant, rank}, bucket},
		shares:   sharesOf(r),
		hasKey:   r.IdempotencyKey != "",
		cost:     float64(cost),
		deadline: deadline,
		woken:    make(chan struct{}, 1),
	}
}

// sharesOf returns names for the buckets that the queue of a group's request may belong to. Only
// the nodes know which key the queue's limit uses, so there is one for each key, and one for a
// global limit.
func sharesOf(r Request) []string {
	if r.Queue.Limit == "" {
		return nil
	}
	shares := []string{r.Queue.Limit}
	for name, value := range r.Keys {
		shares = append(shares, r.Queue.Limit+"\n"+name+"\n"+value)
	}
	return shares
}

// awaitPermit blocks while the job is held and ctx has not ended, and returns the job's state.
func (c *Client) awaitPermit(ctx context.Context, j *queuedJob) jobState {
	for ctx.Err() == nil {
		state, wait := c.jobs.check(j, time.Now())
		if state != jobHeld {
			return state
		}
		select {
		case <-j.woken:
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	return jobHeld
}

// lastDenial returns the result of a job that is no longer held and gets no further attempt. It is
// degraded if no node has denied the job.
func lastDenial(r Request, j *queuedJob) outcome {
	if j.denial.Decision != nil {
		return j.denial.clone()
	}
	d := &Decision{Degraded: true, Outage: fmt.Errorf("%w: the request has ended before a node decided it", ErrUnavailable)}
	d.Limit, d.RetryAfterMS = r.Limit, time.Second.Milliseconds()
	return outcome{Decision: d}
}

// clone returns a denial that a caller may modify, although other jobs end with it too.
func (o outcome) clone() outcome { return outcome{Decision: new(*o.Decision)} }

// isFinal reports whether a request is allowed, or waiting cannot help.
func (o outcome) isFinal() bool { return o.Allowed || o.RetryAfterMS == api.NeverMS }

func (o outcome) retryAfter() time.Duration {
	return time.Duration(max(o.RetryAfterMS, 1)) * time.Millisecond
}

// withJitter lengthens a delay at random, so that waiters do not return together. It returns false
// if the delay would use up the time left.
func withJitter(delay, left time.Duration) (time.Duration, bool) {
	spare := left - delay
	if spare <= 0 {
		return 0, false
	}
	return delay + rand.N(min(delay/5+20*time.Millisecond, time.Second, spare/2+1)), true
}

// timeLeft returns a function that counts down to the deadline of ctx or the end of maxWait,
// whichever comes first.
func timeLeft(ctx context.Context, maxWait time.Duration) func() time.Duration {
	began := time.Now()
	if maxWait == 0 {
		maxWait = api.Never
	}
	if deadline, ok := ctx.Deadline(); ok {
		maxWait = min(maxWait, deadline.Sub(began))
	}
	return func() time.Duration { return max(maxWait, 0) - time.Since(began) }
}
