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

// noteResponse records the time from sending a call to its response. Only a check and the first
// response raise the round trip, because a call may have been held.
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

// noteConnect records a TCP handshake. net/http completes it even if its call has timed out, so the
// next call allows for the distance.
func (c *Client) noteConnect(n *node, elapsed time.Duration) {
	if elapsed < c.cfg.Timeout {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.roundTrip = elapsed
}

// steps observes how one request gets its connection. A Transport may report that from other
// goroutines, or not at all.
type steps struct {
	onConnect  func(elapsed time.Duration)
	began      time.Time
	completed  atomic.Int64 // from began until the latest step of connecting ended
	dials      atomic.Bool  // it does not only wait for the connection of another call
	sent       atomic.Int64 // from began until the request had its connection
	connecting atomic.Bool

	granted time.Duration // by extension
	waited  bool
}

func (s *steps) trace(ctx context.Context) context.Context {
	now := func() int64 { return int64(time.Since(s.began)) }
	var started atomic.Int64
	start := func() {
		s.dials.Store(true)
		started.Store(now())
		s.completed.Store(now()) // it may have waited for room in the pool
	}
	done := func(err error) {
		if err == nil {
			s.completed.Store(now())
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
			s.completed.Store(now())
		},
	})
}

// extension returns how much longer a request may take whose timeout has passed, so that each step
// has a whole timeout. The connection of another call may need two steps.
func (s *steps) extension(timeout time.Duration) time.Duration {
	if s.connecting.Load() && !s.dials.Load() && !s.waited {
		s.waited = true
		s.granted += timeout
		return timeout
	}
	more := max(0, time.Duration(s.completed.Load())-s.granted)
	s.granted += more
	return more
}

func (s *steps) sinceSent() time.Duration { return time.Since(s.began) - time.Duration(s.sent.Load()) }

// unconnectedError is the failure of a request that got no connection.
type unconnectedError struct{ error }

func (e unconnectedError) Unwrap() error { return e.error }
