package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// A call that its caller abandons does not show that a node has failed: otherwise one impatient caller could turn the limits off. But if all
// callers' deadlines are shorter than the timeout, no call ever times out. So a health check in the background waits for the whole timeout.

var errUnhealthy = errors.New("client: the node has failed a health check")

// watch makes one attempt. It checks the node once abandoned attempts have waited a slice of the timeout in all, with no response in between.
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

// unhealthy returns the error of a health check that has failed within skipFor.
func (n *node) unhealthy() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if errors.Is(n.failure, errUnhealthy) && time.Since(n.failedAt) < skipFor {
		return n.failure
	}
	return nil
}
