package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/sony/gobreaker/v2"
)

// A call that its caller abandons does not mark the node as failed, because one caller with a short
// deadline could then turn the limits off. But if every caller's deadline is shorter than the
// timeout, no call ever times out, and a hung node would go unnoticed. A background health check,
// which waits for the whole timeout, covers that case.

var errUnhealthy = errors.New("client: the node has failed a health check")

// watch calls attempt for n. It starts a health check once consecutive abandoned attempts have
// waited for a total of Config.Timeout/timeoutSlices.
func (c *Client) watch(n *node, attempt func(*node) error) error {
	began := time.Now()
	err := attempt(n)
	n.mu.Lock()
	defer n.mu.Unlock()
	if !errors.Is(err, errAbandoned) {
		n.unanswered = 0
	} else if n.unanswered += time.Since(began); n.unanswered >= c.cfg.Timeout/timeoutSlices {
		c.startCheck(n)
	}
	return err
}

// startCheck starts a health check unless one is running. Its goroutine ends within the timeout.
// Caller holds n.mu.
func (c *Client) startCheck(n *node) {
	if n.checking {
		return
	}
	n.checking, n.unanswered = true, 0
	go func() {
		began := time.Now()
		check := call{method: http.MethodGet, path: "/healthz", check: true, failover: true, progress: new(progress)}
		resp, _, err := c.send(context.Background(), n, check, c.cfg.Timeout, 0)
		if err == nil && resp.StatusCode >= http.StatusInternalServerError {
			err = fmt.Errorf("%s: %s", n.base, resp.Status)
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.checking = false
		if lacksFiles(err) {
			return
		}
		if err != nil {
			c.fail(n, fmt.Errorf("%w: %w", errUnhealthy, err), began)
		} else if errors.Is(n.failure, errUnhealthy) {
			n.failure = nil
		}
	}()
}

func (n *node) latestFailure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.failure
}

// unhealthy returns the error of a health check that has failed recently, or that of the open
// breaker while the node hangs, or nil.
func (n *node) unhealthy() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if errors.Is(n.failure, errUnhealthy) && time.Now().Before(n.trialAt) || errors.Is(n.failure, gobreaker.ErrOpenState) && time.Now().Before(n.hungUntil) {
		return n.failure
	}
	return nil
}
