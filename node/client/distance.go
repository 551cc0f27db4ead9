package client

import (
	"context"
	"crypto/tls"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

// This file adapts the default timeout to a node's distance. See "Distant nodes" in DESIGN.md.

const (
	farthest   = 300 * time.Millisecond // the round trip that is assumed of all nodes but the first, until they respond
	farTimeout = 2 * farthest
)

// timeoutFor returns the time that n has for each step of a call that would otherwise get timeout.
func (c *Client) timeoutFor(n *node, call call, timeout time.Duration) time.Duration {
	if !c.adaptive {
		return timeout
	}
	if call.check {
		return max(timeout, farTimeout)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return max(timeout, min(3*n.roundTrip, farTimeout))
}

// noteResponse records the time from sending a call to its response. Only a check and the first response raise
// the round trip, because a call may have been held.
func (n *node) noteResponse(call call, elapsed time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.respondedAt = time.Now()
	isFirst := !n.measured && call.queue == nil
	if call.check || isFirst || elapsed < n.roundTrip {
		n.roundTrip = elapsed
		n.measured = true
	}
}

// measuredRoundTrip returns 0 until the node has responded.
func (n *node) measuredRoundTrip() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.measured {
		return 0
	}
	return n.roundTrip
}

// noteConnect records a TCP handshake. net/http completes it even if its call has timed out, so the next call allows for the distance.
func (c *Client) noteConnect(n *node, elapsed time.Duration) {
	if elapsed < c.cfg.Timeout {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.roundTrip = elapsed
}

// steps observes how one request gets its connection. A Transport may report that from other goroutines, or not at all.
type steps struct {
	onConnect  func(elapsed time.Duration)
	began      time.Time
	completed  atomic.Int64 // the time that resolving, connecting and the TLS handshake have taken
	sent       atomic.Int64 // from began until the request had its connection
	connecting atomic.Bool
}

func (s *steps) trace(ctx context.Context) context.Context {
	now := func() int64 { return int64(time.Since(s.began)) }
	var started atomic.Int64
	start := func() { started.Store(now()) }
	done := func(err error) {
		if err == nil {
			s.completed.Add(now() - started.Load())
		}
	}
	connected := func(_, _ string, err error) {
		done(err)
		if err == nil {
			s.onConnect(time.Duration(now() - started.Load()))
		}
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn:           func(string) { s.connecting.Store(true) },
		DNSStart:          func(httptrace.DNSStartInfo) { start() },
		DNSDone:           func(info httptrace.DNSDoneInfo) { done(info.Err) },
		ConnectStart:      func(_, _ string) { start() },
		ConnectDone:       connected,
		TLSHandshakeStart: start,
		TLSHandshakeDone:  func(_ tls.ConnectionState, err error) { done(err) },
		GotConn: func(httptrace.GotConnInfo) {
			s.connecting.Store(false)
			s.sent.Store(now())
		},
	})
}

func (s *steps) sinceSent() time.Duration { return time.Since(s.began) - time.Duration(s.sent.Load()) }

// unconnectedError is the failure of a request that got no connection.
type unconnectedError struct{ error }

func (e unconnectedError) Unwrap() error { return e.error }
