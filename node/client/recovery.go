package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/openclaw/edge/node/api"
)

// This file finds out when a failed or unready node has recovered. See "Choosing a node" in DESIGN.md.

const (
	skipFor      = 2 * time.Second // how long a failure or a decline is believed without further evidence
	longestSkip  = 30 * time.Second
	retryAfter   = 5 * time.Second // longer than skipFor, so that a busy client makes only trials
	monitorEvery = time.Second
	monitorFor   = 5 * time.Second // after the latest call or failure, so that a client that was dropped falls silent
)

// fail records the failure of an attempt that started at began. Caller holds n.mu.
func (c *Client) fail(n *node, err error, began time.Time) {
	if n.failure == nil {
		n.skip = skipFor
	}
	n.failure = err
	n.retryAt = time.Time{}
	if !errors.As(err, new(timeoutError)) && !errors.Is(err, gobreaker.ErrOpenState) {
		n.retryAt = time.Now().Add(retryAfter)
	}
	n.foundHung = false
	n.trialAt = time.Now().Add(n.skip)
	n.hungUntil = time.Time{}
	if c.wasSlow(began) {
		n.hungUntil = time.Now().Add(c.cfg.Timeout + skipFor)
	}
	c.monitor(n)
}

func (c *Client) wasSlow(began time.Time) bool { return time.Since(began) >= c.cfg.Timeout/5 }

// noteReadiness records whether n has declined a call because it is not ready.
func (c *Client) noteReadiness(n *node, resp *http.Response) {
	if resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get(api.HeaderNotReady) == "" {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unreadyUntil = time.Now().Add(skipFor)
	c.monitor(n)
}

func (n *node) isUnready() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Now().Before(n.unreadyUntil)
}

// trialTime returns when a call may try the node, if it has failed.
func (n *node) trialTime() (due time.Time, failed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hungUntil.After(n.trialAt) {
		return n.hungUntil, n.failure != nil
	}
	return n.trialAt, n.failure != nil
}

// keepMonitoring notes that the client is in use.
func (c *Client) keepMonitoring() {
	for _, n := range c.nodes {
		n.mu.Lock()
		now := time.Now()
		if n.monitored || n.failure != nil || n.foundHung {
			if now.After(n.monitorUntil) {
				c.resume(n, now)
			}
			c.monitor(n)
		}
		n.mu.Unlock()
	}
}

// resume prepares for the first call since checks have ended. If the node hung until then, the next
// check finds out whether it is back, and no call waits for it. The evidence serves only once, in
// case checks no longer run. Caller holds n.mu.
func (c *Client) resume(n *node, now time.Time) {
	if !n.foundHung {
		return
	}
	n.foundHung = false
	n.hungUntil = now.Add(c.cfg.Timeout + skipFor)
	if n.avoidUntil.After(n.monitorUntil) {
		n.avoidUntil = now.Add(avoidFor)
	}
}

// doubtEarlierFailures is called when a further node has failed. In a rolling restart, those that
// failed before are back by then.
func (c *Client) doubtEarlierFailures(before time.Time) {
	for _, n := range c.nodes {
		n.mu.Lock()
		if !n.retryAt.IsZero() && n.retryAt.Before(before.Add(retryAfter)) {
			n.retryAt = before
		}
		n.mu.Unlock()
	}
}

// mayBeUp reports whether a call that has skipped n should try it before it gives up.
func (n *node) mayBeUp() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	isWorthRetrying := !n.retryAt.IsZero() && !time.Now().Before(n.retryAt)
	return n.failure == nil || isWorthRetrying
}

func (n *node) stopMonitoring() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.monitorUntil = time.Time{}
}

// monitor checks n in the background until it is ready. No goroutine runs between checks. Caller
// holds n.mu.
func (c *Client) monitor(n *node) {
	n.monitorUntil = time.Now().Add(monitorFor)
	if n.monitored {
		return
	}
	n.monitored = true
	var check func()
	check = func() {
		if n.needsCheck() {
			c.checkReadiness(n)
			time.AfterFunc(monitorEvery, check)
		}
	}
	time.AfterFunc(monitorEvery, check)
}

// needsCheck reports whether monitoring continues.
func (n *node) needsCheck() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	suspect := n.failure != nil || now.Before(n.unreadyUntil) || now.Before(n.avoidUntil)
	n.monitored = suspect && now.Before(n.monitorUntil)
	return n.monitored
}

func (c *Client) checkReadiness(n *node) {
	began := time.Now()
	check := call{method: http.MethodGet, path: "/readyz", check: true, failover: true, progress: new(progress)}
	resp, body, err := c.send(context.Background(), n, check, c.cfg.Timeout, 0)
	var got struct{ Status, State any }
	_ = json.Unmarshal(body, &got) // any other body is not a node's

	n.mu.Lock()
	defer n.mu.Unlock()
	n.hungUntil = time.Time{}
	n.foundHung = false
	switch {
	case got.Status == "ready":
		n.failure = nil
		n.unreadyUntil = time.Time{}
	case got.State != nil && resp.StatusCode == http.StatusServiceUnavailable:
		n.failure = nil
		n.unreadyUntil = time.Now().Add(skipFor)
	case (err != nil || resp.StatusCode >= http.StatusInternalServerError) && c.wasSlow(began):
		n.foundHung = true
		n.hungUntil = began.Add(2*c.cfg.Timeout + skipFor) // beyond the end of the next check
		if began.Before(n.avoidUntil) {
			n.avoidUntil = time.Now().Add(avoidFor)
		}
	}
}
