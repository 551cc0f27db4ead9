// Package startup makes decisions wait for a node that is starting, and for a window that is starting.
package startup

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// runWithin is how long calls wait for the program to call Run. A node cannot tell a goroutine
	// that has not been scheduled yet from a program that never runs it.
	runWithin = time.Second

	// startWithin is how long calls wait for the start after Run has been called. It bounds the
	// delay from a store that hangs.
	startWithin = 5 * time.Second
)

// The reasons for which a Gate holds calls. They share one word, so that a take pays for one atomic
// load.
const (
	forStart uint32 = 1 << iota
	forWindow
)

// Gate holds calls until a node has started: those from the network in AwaitData, and Go calls in
// Wait. Each of the two timeouts of Wait is shared by all calls, so a node that does not start
// delays its program only once. The zero value never holds a call. A Gate is safe for concurrent
// use after Close.
type Gate struct {
	holds atomic.Uint32 // zero while the gate is open, so that Wait can return without locking
	data  atomic.Pointer[published]
	used  atomic.Bool

	window atomic.Pointer[window] // the argument of the last ExpectWindow

	waiting  atomic.Int32 // calls in AwaitData
	stopping atomic.Bool

	mu       sync.Mutex
	log      *slog.Logger // nil unless Close was called
	running  bool
	deadline time.Time     // zero until the first call waits or Run is called
	changed  chan struct{} // closed and replaced when forStart or deadline changes
}

// Close makes the gate hold calls. It must be called before any other method.
func (g *Gate) Close(log *slog.Logger) {
	g.log, g.changed = log, make(chan struct{})
	g.holds.Store(forStart)
}

// Starting records that Run has been called. The gate holds calls again if it had given up waiting
// for that.
func (g *Gate) Starting() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.log != nil && !g.running {
		g.running, g.deadline = true, time.Now().Add(startWithin)
		g.setHolds(true)
	}
}

// Open releases all calls.
func (g *Gate) Open() {
	if g.holdsFor(forStart) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.setHolds(false)
	}
}

// Wait holds a Go call that may change data until the gate is open.
func (g *Gate) Wait() {
	g.WaitToRead()
	g.Use()
}

// WaitToRead returns when the gate is open, and no window is due. Usually, it costs one atomic load.
func (g *Gate) WaitToRead() {
	if g.holds.Load() != 0 {
		g.wait()
	}
}

func (g *Gate) holdsFor(reason uint32) bool { return g.holds.Load()&reason != 0 }

func (g *Gate) wait() {
	if g.holdsFor(forStart) {
		g.awaitOpen()
	}
	g.AwaitWindow()
}

func (g *Gate) awaitOpen() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.deadline.IsZero() {
		g.deadline = time.Now().Add(runWithin)
	}
	for g.holdsFor(forStart) {
		left, changed := time.Until(g.deadline), g.changed
		if left <= 0 {
			g.giveUp()
			return
		}
		g.mu.Unlock()
		select {
		case <-changed:
		case <-time.After(left):
		}
		g.mu.Lock()
	}
}

// giveUp opens the gate after a timeout. Caller holds mu.
func (g *Gate) giveUp() {
	if g.running {
		g.log.Warn("the node is still starting, so calls no longer wait for it; quotas and strict limits deny requests until it is ready", "waited", startWithin)
	} else {
		g.log.Warn("Run has not been called; until it is, saved usage is not loaded, nothing refills, and quotas, concurrency limits and strict limits deny requests")
	}
	g.setHolds(false)
}

// setHolds opens or closes the gate, and wakes the waiting calls. Caller holds mu.
func (g *Gate) setHolds(holds bool) {
	if holds {
		g.holds.Or(forStart)
	} else {
		g.holds.And(^forStart)
	}
	close(g.changed)
	g.changed = make(chan struct{})
}
