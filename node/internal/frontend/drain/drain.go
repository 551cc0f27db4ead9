// Package drain moves the callers of a stopping node to other nodes, without losing a request.
//
// Closing a kept connection loses the request that is on its way. So a drain refuses new
// connections, and ends a busy one after its next response. That comes before the shutdown of a
// server, because http.Server.Shutdown closes a connection between two requests, and drops one that
// it has just read.
package drain

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// within is the longest drain. A connection is busy if it was opened or used within the same
	// time before the drain. A caller that is 300 ms away needs up to 600 ms from the accept to its
	// first request.
	within = time.Second

	pollEvery = 5 * time.Millisecond
)

// Port is a listener of package listen.
type Port interface {
	// StopAccepting refuses new connections. Those that are established are still accepted.
	StopAccepting()
	// EndIdle ends the connections that have been idle since the given time, and reports whether
	// there are others.
	EndIdle(since time.Time) (isBusy bool)
}

// Drain is the drain of one server. The zero value has not begun.
type Drain struct{ begun atomic.Bool }

// Run returns when the listeners have no busy connection, and after a second at the latest. Their
// server must be running. Run skips a listener that is nil or not a Port.
func (d *Drain) Run(listeners ...net.Listener) {
	start := time.Now()
	var ports []Port
	for _, l := range listeners {
		if p, ok := l.(Port); ok {
			p.StopAccepting()
			ports = append(ports, p)
		}
	}
	// The cutoff does not advance, because a pool turns to its spare connections during the drain,
	// and would meet one that is just being closed.
	cutoff := start.Add(-within)
	isBusy := endIdle(ports, cutoff)
	d.begun.Store(true) // only now, so that a caller who is told to leave cannot come back
	for isBusy && time.Since(start) < within {
		time.Sleep(pollEvery)
		isBusy = endIdle(ports, cutoff)
	}
}

func endIdle(ports []Port, since time.Time) (isBusy bool) {
	for _, p := range ports {
		isBusy = p.EndIdle(since) || isBusy
	}
	return isBusy
}

// Handler adds Connection: close to the responses of next once the drain has begun. HTTP/2 sends
// that as GOAWAY.
func (d *Drain) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		d.announce(w)
		next.ServeHTTP(w, r)
		d.announce(w) // the drain may have begun meanwhile, and the fast path has sent nothing yet
	})
}

func (d *Drain) announce(w http.ResponseWriter) {
	if d.begun.Load() {
		w.Header().Set("Connection", "close")
	}
}

type contextKey struct{}

// Context returns a context that carries d, for a server of another protocol.
func (d *Drain) Context(parent context.Context) context.Context {
	return context.WithValue(parent, contextKey{}, d)
}

// Of returns the drain that ctx carries, or else one that never begins.
func Of(ctx context.Context) *Drain {
	if d, ok := ctx.Value(contextKey{}).(*Drain); ok {
		return d
	}
	return new(Drain)
}

// HasBegun reports whether a connection should end after its next response.
func (d *Drain) HasBegun() bool { return d.begun.Load() }
