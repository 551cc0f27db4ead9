package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/openclaw/edge/node/api"
)

// firstBackoff is how soon a queued request is retried in an outage. The delay then doubles, up to a second.
const firstBackoff = 50 * time.Millisecond

// Wait waits until the request is allowed, to pace outbound calls. It returns the denial at once if waiting cannot help, or if the
// wait would exceed 24 days or r.MaxWait, or pass the deadline of ctx. If ctx is canceled, the error wraps that of ctx.
//
// Without r.Queue it repeats Decide, so callers are not served in order. Jitter spreads their retries.
//
// With r.Queue it waits for its turn in the cluster's queue, or polls if only nodes without queues respond. It retries outages, and never fails open.
// At the deadline the node decides, which takes a round trip, or five seconds if the node hangs. Cancellation takes effect immediately.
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

	id     string // of the reservation
	strict bool   // a node has said that the limit is strict
}

// wait repeats a take or a reservation until it is allowed or its time is up. poll makes the call once, without a queue.
func (c *Client) wait(ctx context.Context, r Request, plain call, poll func() (outcome, error)) (outcome, error) {
	left := timeLeft(ctx, r.MaxWait)
	attempt := poll
	if r.Queue != nil {
		w, err := c.newWaiter(r, plain, left)
		if err != nil {
			return outcome{}, err
		}
		defer w.leave(ctx)
		attempt = func() (outcome, error) { return w.attempt(ctx, poll) }
	}
	var denial outcome
	for backoff := firstBackoff; ; {
		got, err := attempt()
		if denial.Decision != nil && errors.Is(err, context.DeadlineExceeded) {
			return denial, nil
		}
		if err != nil || got.Allowed || got.RetryAfterMS >= never {
			return got, err
		}
		denial = got
		delay := time.Duration(max(got.RetryAfterMS, 1)) * time.Millisecond
		if r.Queue != nil && got.Degraded {
			delay, backoff = min(backoff, max(left()/2, firstBackoff)), min(2*backoff, time.Second)
		}
		spare := left() - delay
		if spare <= 0 {
			return got, nil
		}
		jitter := min(delay/5+20*time.Millisecond, time.Second, spare/2+1)
		sleep(ctx, delay+rand.N(jitter)) // if ctx ends, the next attempt reports it
	}
}

// timeLeft returns a function that counts down to the deadline of ctx or the end of maxWait, whichever comes first.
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
