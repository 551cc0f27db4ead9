package startup

import (
	"context"
	"time"
)

// openWithin is how long after its start a window can hold calls, in case the node's tick is late.
const openWithin = 100 * time.Millisecond

// window is a fixed window that is about to start.
type window struct {
	starts time.Time
	opened <-chan struct{}
}

// ExpectWindow holds the calls that arrive from starts on, until opened is called. The tick that
// opens a window comes a moment after its start, and a caller who has waited for the announced
// reset must not get there first. Call opened before the next ExpectWindow.
func (g *Gate) ExpectWindow(starts time.Time) (opened func()) {
	ctx, cancel := context.WithDeadline(context.Background(), starts.Add(openWithin))
	g.window.Store(&window{starts, ctx.Done()})
	g.holds.Or(forWindow)
	return func() {
		g.holds.And(^forWindow)
		cancel()
	}
}

// AwaitWindow returns when no window is due. Call it before looking up a limit. Unless a window is
// expected, it costs one atomic load.
func (g *Gate) AwaitWindow() {
	if g.holdsFor(forWindow) {
		g.awaitWindow()
	}
}

func (g *Gate) awaitWindow() {
	if w := g.window.Load(); time.Since(w.starts) >= 0 {
		<-w.opened
	}
}
