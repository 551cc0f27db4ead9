package client

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// maxGated is the maximum number of concurrent settlements, renewals, pauses and reports.
const maxGated = 48

// gate limits the concurrency of settlements, renewals, pauses and reports. Batch jobs make these calls in bursts, which would otherwise leave no
// connections for takes. A call's timeout starts after it has passed the gate.
type gate struct {
	slots  chan struct{}
	busyAt atomic.Pointer[time.Time] // when a call last succeeded while the gate was full
}

// pass runs send when a slot is free.
func (g *gate) pass(ctx context.Context, send func() error) error {
	select {
	case g.slots <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", errAbandoned, ctx.Err())
	}
	defer func() { <-g.slots }()
	err := send()
	if err == nil && len(g.slots) == cap(g.slots) {
		now := time.Now()
		g.busyAt.Store(&now)
	}
	return err
}

// isDraining reports whether calls are delayed by a burst that the nodes are serving, and not by an outage.
func (g *gate) isDraining() bool {
	at := g.busyAt.Load()
	return at != nil && time.Since(*at) < time.Second
}

// await waits up to patience for done to be closed, and reports whether it was. It keeps extending the wait while the gate is draining.
func (g *gate) await(done <-chan struct{}, patience time.Duration) bool {
	for {
		select {
		case <-done:
			return true
		case <-time.After(patience):
			if !g.isDraining() {
				return false
			}
		}
	}
}
