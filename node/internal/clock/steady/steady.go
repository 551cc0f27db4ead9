// Package steady is the clock on which strict limits refill. It runs at real time, also without a
// majority, because any jump would let a bucket be emptied twice in a moment.
//
// A starting node only has an estimate of the clock. It tells nobody that estimate, and drops it
// when it hears the cluster's running clock. The estimate becomes the running clock only if the
// node leads before then, as the first leader after a downtime does. So no node's arrival advances
// a running clock.
package steady

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
)

// Config connects a Clock to the takes that read it.
type Config struct {
	Shown  *atomic.Int64 // gets each new reading, unless Paused is set
	Paused *atomic.Bool
	Max    crdt.Instant // higher readings are ignored, so that the clock cannot overflow
}

// Clock is one node's copy of the clock. It is safe for concurrent use.
type Clock struct {
	cfg     Config
	proven  atomic.Int64 // the highest reading that Raise has got; written under mu
	running atomic.Bool  // the reading is the cluster's, and not an estimate; written under mu

	mu      sync.Mutex // guards what follows
	reading crdt.Instant
	at      time.Time // when the clock had that reading; zero before the first use
}

// New returns a clock with an estimate of 0.
func New(cfg Config) *Clock { return &Clock{cfg: cfg} }

// Now returns the present reading, and whether it is that of the cluster's running clock.
func (c *Clock) Now() (reading crdt.Instant, running bool) {
	return c.Estimate(0)
}

// Estimate raises the estimate to the given reading, and returns the same as Now. It does not
// change a running clock.
func (c *Clock) Estimate(least crdt.Instant) (reading crdt.Instant, running bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running.Load() {
		least = 0
	}
	return c.advance(least), c.running.Load()
}

// Raise advances the clock to a reading that the cluster's clock has had, such as that of a log
// entry. The clock never falls below it.
func (c *Clock) Raise(reading crdt.Instant) {
	if int64(reading) <= c.proven.Load() || reading > c.cfg.Max {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.proven.Store(max(c.proven.Load(), int64(reading)))
	c.advance(reading)
}

// Join takes in the present reading of a peer's running clock. The first one replaces the
// estimate. A reading of 0 is ignored.
func (c *Clock) Join(reading crdt.Instant) {
	if reading <= 0 || reading > c.cfg.Max {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.running.Swap(true) {
		c.reading, c.at = crdt.Instant(c.proven.Load()), time.Now()
	}
	c.advance(reading)
}

// Lead makes the estimate the cluster's running clock, unless the node has joined that.
func (c *Clock) Lead() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running.Store(true)
}

// IsRunning reports whether the reading is that of the cluster's running clock.
func (c *Clock) IsRunning() bool { return c.running.Load() }

// Proven returns a reading that the cluster's clock has surely had, which a peer may pass to Raise.
func (c *Clock) Proven() crdt.Instant {
	if reading, running := c.Now(); running {
		return reading
	}
	return crdt.Instant(c.proven.Load())
}

// advance brings the clock up to the present, raises it to least, and returns the reading. The
// caller holds mu.
func (c *Clock) advance(least crdt.Instant) crdt.Instant {
	now := time.Now()
	if c.at.IsZero() {
		c.at = now
	}
	reading := c.reading + crdt.Instant(now.Sub(c.at))
	if least > reading && least <= c.cfg.Max {
		reading = least
		c.reading, c.at = least, now
	}
	if !c.cfg.Paused.Load() {
		c.cfg.Shown.Store(int64(reading))
	}
	return reading
}
