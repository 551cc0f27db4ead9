package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	maxObservers    = 16              // that are being sent
	maxObservations = 1024            // that wait or are being sent; further ones are dropped
	observeWithin   = 5 * time.Second // including the wait for a slot
)

var errTooManyObservations = errors.New("client: too many responses are waiting to be sent to a node")

// observer sends the statuses of responses to /v1/observe in the background. Each gets one attempt,
// because a second could count twice. It never changes the health of a node or the breaker, so a
// flood of 404s cannot turn the limits off.
type observer struct {
	slots   chan struct{} // one for each call in progress
	pending atomic.Int32
	logged  throttle
}

// hasStatus is like crdt.CountWhen.HasStatus, for api.Take.Observe.
func (r *Result) hasStatus(status int) bool {
	text := strconv.Itoa(status)
	inClass := len(text) == 3 && status != http.StatusTooManyRequests && status != 499
	return slices.Contains(r.Observe, text) || inClass && slices.Contains(r.Observe, text[:1]+"xx")
}

// observerOf returns the middleware.Outcome.Observe of an allowed take.
func (g *guard) observerOf(take call, res *Result) func(status int) {
	if len(res.Observe) == 0 {
		return nil
	}
	path, description := "/v1/observe/"+strings.TrimPrefix(take.path, "/v1/take/"), take.description
	return func(status int) {
		if res.hasStatus(status) {
			g.observe(call{path: path + "&status=" + strconv.Itoa(status), description: description, progress: new(progress)})
		}
	}
}

func (g *guard) observe(observation call) {
	o := &g.client.observer
	if o.pending.Add(1) > maxObservations {
		o.pending.Add(-1)
		g.logUnobserved(errTooManyObservations)
		return
	}
	go func() {
		defer o.pending.Add(-1)
		if err := g.client.sendObservation(observation); err != nil {
			g.logUnobserved(err)
		}
	}()
}

// logUnobserved logs at most every ten seconds.
func (g *guard) logUnobserved(err error) {
	if g.client.observer.logged.allow() {
		g.Logger.Error("could not count a response by its status", "limit", g.Limit, "err", err)
	}
}

// sendObservation calls the first node that is up, as the take did.
func (c *Client) sendObservation(observation call) error {
	ctx, cancel := context.WithTimeout(context.Background(), observeWithin)
	defer cancel()
	select {
	case c.observer.slots <- struct{}{}:
		defer func() { <-c.observer.slots }()
	case <-ctx.Done():
		return errTooManyObservations
	}
	n := c.nodes[0]
	for next := range c.inOrder(c.nodes, (*node).rank) {
		if next.latestFailure() == nil {
			n = next
			break
		}
	}
	resp, body, err := c.send(ctx, n, observation, observeWithin, 0)
	if err != nil || resp.StatusCode == http.StatusOK {
		return err
	}
	if err := refusal(resp, body); err != nil {
		return err
	}
	return unexpected(n.base, resp)
}

// wait returns when no observation is pending, or at the deadline.
func (o *observer) wait(deadline time.Time) {
	for o.pending.Load() > 0 && time.Now().Before(deadline) {
		time.Sleep(5 * time.Millisecond)
	}
}
