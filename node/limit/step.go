package limit

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
)

// A window shorter than a minute lasts only a few gossip rounds. If its buckets began anew like those of other quotas, every window would be
// overshot, and nothing would pay for that. So such a limit is a token bucket that refills one capacity per window, on a clock that moves only
// at the start of each window. Usage up to the capacity is then gone, and any excess is deducted from the following windows.

// stepClock is a refill clock, rounded up to a multiple of a window's length and held until the next window starts. The time of day only decides
// when it steps. How far it steps follows the refill clock, so partitions and wrong clocks affect it like any other token bucket.
type stepClock struct {
	window crdt.Interval
	refill *atomic.Int64 // the clock that it follows
	shown  atomic.Int64
	end    atomic.Int64 // of the present window, in Unix seconds

	mu      sync.Mutex // serializes writes to shown and end, and guards nearEnd
	nearEnd bool       // a peer may have started the next window
}

type stepKey struct {
	window crdt.Interval
	refill *atomic.Int64
}

// stepClockOf returns the clock that all limits with this window and refill clock share.
func (g *Registry) stepClockOf(w crdt.Interval, refill *atomic.Int64) *stepClock {
	c := g.steps[stepKey{w, refill}]
	if c == nil {
		if g.steps == nil {
			g.steps = map[stepKey]*stepClock{}
		}
		c = &stepClock{window: w, refill: refill}
		g.steps[stepKey{w, refill}] = c
	}
	c.advance(g.Time.Now())
	return c
}

// advance steps the clock if a window has started.
func (c *stepClock) advance(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	start, end := c.window.Around(now, time.UTC)
	length, held, last := int64(c.window.Length()), c.shown.Load(), time.Unix(c.end.Load(), 0)
	atStart := c.refill.Load() - int64(now.Sub(start))
	due := (atStart + length - 1) / length * length
	switch moved := end.Sub(last); {
	case moved.Abs() > 2*c.window.Length(): // the first call, or the time was set
	case moved > 0 && atStart > held-length/2: // jitter must not round down, which would skip a reset
		due = max(due, held+length)
	case moved <= 0 && due <= held+length: // the same window, and the refill clock has not jumped
		c.nearEnd = last.Sub(now) < c.window.Length()/4
		return
	}
	c.nearEnd = false
	c.shown.Store(max(held, due))
	c.end.Store(end.Unix())
}

// mergeAt returns the reading at which to merge a bucket with this mark. Nodes whose refill clocks differ slightly can round to different
// steps. The one that is behind catches up here, or its takes would look refilled to the others.
func (c *stepClock) mergeAt(mark int64) int64 {
	length, held := int64(c.window.Length()), c.shown.Load()
	if mark != held+length {
		return held
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.nearEnd && mark > c.shown.Load() && mark < c.refill.Load()+2*length {
		c.shown.Store(mark)
	}
	return mark
}

// MergeAt returns the reading at which to merge a peer's bucket with this mark. See crdt.MergeAt.
func (l *Limit) MergeAt(mark, maxAhead crdt.Instant) crdt.Instant {
	if l.step != nil {
		return crdt.Instant(l.step.mergeAt(int64(mark)))
	}
	return crdt.MergeAt(l.Reading(), mark, maxAhead)
}

// ErasedBefore returns the reading before which an erasure covers the limit's buckets. A step can lag the refill clock by up to a window, and
// what is used after the erasure must count. So a copy from the window of the erasure is discarded only while that is in progress.
func (l *Limit) ErasedBefore(e ledger.Erasure) crdt.Instant {
	before := e.Clock[l.Policy]
	if l.Strict {
		before = max(before, e.Steady)
	}
	if l.step != nil {
		return before - crdt.Instant(l.step.window.Length())
	}
	return before
}

// Steps tells whether the limit has a window shorter than a minute. Its Window is then NoWindow, as its buckets refill: see Quota.
func (l *Limit) Steps() bool { return l.step != nil }

// Quota returns the window in the config.
func (l *Limit) Quota() crdt.Interval {
	if l.step != nil {
		return l.step.window
	}
	return l.Interval()
}

// RefillRate returns the rate in the config, which is zero for all windows.
func (l *Limit) RefillRate() crdt.Rate {
	if l.step != nil {
		return crdt.Rate{}
	}
	return l.Rate
}

// Step starts the short windows that are due, and returns when the next one starts, or the zero time if there are none.
func (f *InForce) Step(now time.Time) (next time.Time) {
	for _, c := range f.steps {
		c.advance(now)
		if end := time.Unix(c.end.Load(), 0); next.IsZero() || end.Before(next) {
			next = end
		}
	}
	return next
}
