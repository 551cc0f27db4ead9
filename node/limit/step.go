package limit

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/refill"
)

// A window shorter than a minute lasts only a few gossip rounds. If its buckets began anew like those of other quotas, every window would be
// overshot, and nothing would pay for that. So such a limit is a token bucket that refills one capacity per window, on a clock that moves only
// at the start of each window. Usage up to the capacity is then gone, and any excess is deducted from the following windows.

// stepClock is a refill clock, rounded up to a multiple of a window's length and held until the next window starts. The time of day only decides
// when it steps. How far it steps follows the refill clock, so partitions and wrong clocks affect it like any other token bucket.
type stepClock struct {
	window crdt.Interval
	clocks *refill.Clock
	refill *atomic.Int64 // the one of them that it follows
	shown  atomic.Int64
	end    atomic.Int64 // of the present window, in Unix seconds

	mu       sync.Mutex // serializes writes to shown and end, and guards what follows
	nearEnd  bool       // a peer may have started the next window
	anchor   stepAnchor // of the present window; until resumed, of the previous run
	fromFile bool       // RestoreSteps has found an anchor
	resumed  bool       // see ResumeSteps
}

// restartError is how much a refill clock may gain in a restart. That must not round up, or only some nodes would leave out a step.
const restartError = int64(5 * time.Millisecond)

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
		c = &stepClock{window: w, clocks: g.Refill, refill: refill}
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
	due := c.due(now, start)
	switch moved := end.Sub(last); {
	case moved.Abs() > 2*c.window.Length(): // the first call, or the time was set
	case moved == c.window.Length() && due.Reading > held && due.Reading < held+length+restartError:
		due.Step = held + length
	case moved > 0 && due.Reading > held-length/2: // jitter must not round down, which would skip a reset
		due.Step = max(due.Step, held+length)
	case moved <= 0 && due.Step <= held+length: // the same window, and the refill clock has not jumped
		c.nearEnd = last.Sub(now) < c.window.Length()/4
		return
	}
	c.show(due, end)
}

// due returns the step that the refill clock gives the window with this start. Caller holds mu.
func (c *stepClock) due(now, start time.Time) stepAnchor {
	length, reading := int64(c.window.Length()), c.refill.Load()-int64(now.Sub(start))
	step := (reading + length - 1) / length * length
	if exact, ok := c.anchor.at(start); ok && !c.resumed && reading < exact.Reading+stepJitter {
		step = min(step, exact.Step) // jitter must not round up, which would add a reset
	}
	return stepAnchor{start.Unix(), step, reading}
}

// show moves the clock forward to a step, and holds it until end. Caller holds mu.
func (c *stepClock) show(due stepAnchor, end time.Time) {
	due.Step = max(due.Step, c.shown.Load())
	if c.resumed && !c.clocks.Stopping() { // the refill clock slows down then
		c.anchor = due
	}
	c.nearEnd = false
	c.shown.Store(due.Step)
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
		if c.resumed {
			c.anchor.Step = mark
		}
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
	if l.refillsPer() > 0 {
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
