package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// A call that its caller abandons does not mark the node as failed, because one caller with a short deadline could then turn the limits off. But if
// every caller's deadline is shorter than the timeout, no call ever times out, and a hung node would go unnoticed. A background health check, which
// waits for the whole timeout, covers that case.

var errUnhealthy = errors.New("client: the node has failed a health check")

// watch calls attempt for n. It starts a health check once consecutive abandoned attempts have waited for a total of Config.Timeout/timeoutSlices.
func (c *Client) watch(n *node, attempt func(base string) error) error {
	began := time.Now()
	err := attempt(n.base)
	n.mu.Lock()
	defer n.mu.Unlock()
	if !errors.Is(err, errAbandoned) {
		n.unanswered = 0
	} else if n.unanswered += time.Since(began); n.unanswered >= c.cfg.Timeout/timeoutSlices {
		c.startCheck(n)
	}
	return err
}

// startCheck starts a health check unless one is running. Its goroutine ends within the timeout. Caller holds n.mu.
func (c *Client) startCheck(n *node) {
	if n.checking {
		return
	}
	n.checking, n.unanswered = true, 0
	go func() {
		check := call{method: http.MethodGet, path: "/healthz", failover: true, progress: new(progress)}
		resp, _, err := c.send(context.Background(), n.base, check, c.cfg.Timeout, 0)
		if err == nil && resp.StatusCode >= http.StatusInternalServerError {
			err = fmt.Errorf("%s: %s", n.base, resp.Status)
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.checking = false
		if err != nil {
			n.failure, n.failedAt = fmt.Errorf("%w: %w", errUnhealthy, err), time.Now()
		} else if errors.Is(n.failure, errUnhealthy) {
			n.failure = nil
		}
	}()
}

// recheck probes an unhealthy node in the background, so that no caller spends its deadline on it. If no other node is up, a call probes it
// instead, because that call would otherwise end as an outage even if the node has recovered.
func (c *Client) recheck(n *node) {
	if !errors.Is(n.latestFailure(), errUnhealthy) || !slices.ContainsFunc(c.nodes, func(other *node) bool { return other.latestFailure() == nil }) {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.failedAt) >= skipFor {
		c.startCheck(n)
	}
}

func (n *node) latestFailure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.failure
}

// unhealthy returns the error of a health check that failed less than skipFor ago, or nil.
func (n *node) unhealthy() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if errors.Is(n.failure, errUnhealthy) && time.Since(n.failedAt) < skipFor {
		return n.failure
	}
	return nil
}
