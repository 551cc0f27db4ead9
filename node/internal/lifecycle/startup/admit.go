package startup

import (
	"context"
	"net"
	"time"
)

const (
	// MaxWait is the longest time for which a call from the network waits for a loading node.
	MaxWait = 3 * time.Second

	// MaxWaiting bounds the calls that wait, on all listeners together. Further ones are declined
	// at once.
	MaxWaiting = 1024

	// closedWithin is how long a call whose caller has gone can keep its place.
	closedWithin = 100 * time.Millisecond
)

// IsLoading reports whether the node gives no verdict. It costs one atomic load.
func (g *Gate) IsLoading() bool {
	d := g.data.Load()
	return d != nil && d.IsLoading
}

// AwaitData holds a call from the network while the node is loading, for the given time or MaxWait,
// whichever is shorter. It reports whether the call may be applied. That is false if ctx has ended
// or conn was closed, because the caller has then asked another node. conn may be nil.
func (g *Gate) AwaitData(ctx context.Context, conn net.Conn, within time.Duration) bool {
	defer g.waiting.Add(-1)
	if g.waiting.Add(1) > MaxWaiting {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, min(within, MaxWait))
	defer cancel()
	for ctx.Err() == nil && !g.stopping.Load() && !HasClosed(conn) {
		d := g.data.Load()
		if d == nil || !d.IsLoading {
			return true
		}
		select {
		case <-d.replaced:
		case <-ctx.Done():
		case <-time.After(closedWithin):
		}
	}
	return false
}

// Stop makes AwaitData decline all calls, including those that are waiting.
func (g *Gate) Stop() { g.stopping.Store(true) }

type declinedKey struct{}

// WithDeclined marks the context of a call that AwaitData has declined, for a front end that passes
// it to another.
func WithDeclined(ctx context.Context) context.Context {
	return context.WithValue(ctx, declinedKey{}, true)
}

// IsDeclined reports whether ctx comes from WithDeclined.
func IsDeclined(ctx context.Context) bool { return ctx.Value(declinedKey{}) != nil }
