package limit

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// A window shorter than a minute lasts only a few gossip rounds. If its buckets were reset at each
// boundary like those of other quotas, the nodes together would overshoot in every window, and the
// excess would never be repaid. So such a limit is implemented as a token bucket that refills one
// capacity per window, on a clock that moves only at the start of each window. Each step of that
// clock clears usage up to the capacity, and any excess is deducted from the following windows.

// stepClock is the clock of a short window. Its reading, called the step, is that of a refill clock
// rounded up to a multiple of the window's length, and stays constant until the next window starts.
// The wall clock only decides when it advances. How far it advances follows the refill clock, so
// partitions and wrong clocks affect a short window like any other token bucket.
type stepClock struct {
	window crdt.Interval
	clocks *refill.Clock
	refill *atomic.Int64 // the reading in clocks that this clock follows
	shown  atomic.Int64  // the current step, in nanoseconds
	end    atomic.Int64  // the end of the current window, in Unix seconds

	mu       sync.Mutex // serializes writes to shown and end, and guards what follows
	followed int64      // the reading of refill at the last advance
	nearEnd  bool       // a peer may have started the next window
	anchor   stepAnchor // relates the current step to wall-clock time; until the resumed field is set, it is from before the restart
	fromFile bool       // RestoreSteps has found an anchor
	resumed  bool       // see ResumeSteps
}

// restartError is how much a refill clock may gain during a restart. Such a gain must not round up
// to an extra step, because only some of the nodes would take that step.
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
	reading := c.refill.Load()
	if reading < c.followed-stepJitter { // the strict clock has replaced a wrong estimate
		c.anchor, c.resumed = stepAnchor{}, true
		c.shown.Store(0)
		c.end.Store(0)
	}
	c.followed = reading
	start, end := c.window.Around(now, time.UTC)
	length := int64(c.window.Length())
	held := c.shown.Load()
	last := time.Unix(c.end.Load(), 0)
	due := c.due(now, start)
	moved := end.Sub(last)
	switch {
	case moved.Abs() > 2*c.window.Length(): // the first call, or the time was set
	case moved == c.window.Length() && due.Reading > held && due.Reading < held+length+restartError:
		due.Step = held + length
	case moved > 0 && due.Reading > held-length/2: // jitter must not round the step down, or a window would get no refill
		due.Step = max(due.Step, held+length)
	case moved <= 0 && due.Step <= held+length: // the same window, and the refill clock has not jumped
		c.nearEnd = last.Sub(now) < c.window.Length()/4
		return
	}
	c.show(due, end)
}

// due computes from the refill clock the step of the window that begins at start, and returns it
// with the times that it is based on. The caller must hold mu.
func (c *stepClock) due(now, start time.Time) stepAnchor {
	length := int64(c.window.Length())
	reading := c.refill.Load() - int64(now.Sub(start))
	step := (reading + length - 1) / length * length
	if exact, ok := c.anchor.at(start); ok && !c.resumed && reading < exact.Reading+stepJitter {
		step = min(step, exact.Step) // jitter must not round the step up, or a window would be refilled twice
	}
	return stepAnchor{start.Unix(), step, reading}
}

// show advances the clock to due.Step, unless it is already further, and keeps it there until end.
// The caller must hold mu.
func (c *stepClock) show(due stepAnchor, end time.Time) {
	due.Step = max(due.Step, c.shown.Load())
	if c.resumed && !c.clocks.Stopping() { // the refill clock slows down during shutdown, so keep the earlier anchor for the restart
		c.anchor = due
	}
	c.nearEnd = false
	c.shown.Store(due.Step)
	c.end.Store(end.Unix())
}

// mergeAt returns the reading at which to merge a peer's bucket. mark is the reading up to which
// the peer has refilled that bucket. Nodes whose refill clocks differ slightly can round to
// different steps. A node that is one step behind catches up here, because its peers would
// otherwise treat its takes as already refilled.
func (c *stepClock) mergeAt(mark int64) int64 {
	length := int64(c.window.Length())
	held := c.shown.Load()
	if mark != held+length {
		return held
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.nearEnd {
		c.follow(mark)
	}
	return mark
}

// follow adopts a peer's step for the current window, if that is the next one. The caller must
// hold mu.
func (c *stepClock) follow(step int64) {
	length := int64(c.window.Length())
	if step != c.shown.Load()+length || step >= c.refill.Load()+2*length {
		return
	}
	c.shown.Store(step)
	if c.resumed {
		c.anchor.Step = step
	}
}

// Step is the reading of a short window's clock during one window.
type Step struct {
	Reading crdt.Instant
	End     uint32 // of the window, in Unix seconds
}

// DoubtfulStep returns the current step of a short window if the refill clock was rounded up by so
// much that a peer may have rounded to the step before. This node would treat that peer's takes as
// refilled, so the peer must learn of the step before it takes anything; see FollowStep. Strict
// limits are decided by the leader's step alone.
func (l *Limit) DoubtfulStep() (_ Step, ok bool) {
	c := l.step
	if c == nil || l.Strict {
		return Step{}, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	isCurrent := c.resumed && c.anchor.Start == c.end.Load()-int64(c.window.Length()/time.Second)
	lead := c.anchor.Step - c.anchor.Reading
	return Step{crdt.Instant(c.shown.Load()), uint32(c.end.Load())}, isCurrent && lead > int64(c.window.Length())-stepJitter
}

// FollowStep catches up with a peer that is one step ahead in the same window.
func (l *Limit) FollowStep(peer Step) {
	c := l.step
	if c == nil || l.Strict {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if peer.End == uint32(c.end.Load()) {
		c.follow(int64(peer.Reading))
	}
}

// MergeAt returns the reading at which to merge a peer's bucket. mark is the reading up to which
// the peer has refilled it. See crdt.MergeAt.
func (l *Limit) MergeAt(mark, maxAhead crdt.Instant) crdt.Instant {
	if l.step != nil {
		return crdt.Instant(l.step.mergeAt(int64(mark)))
	}
	if l.interpolates {
		l.clock.Overtake(l.Policy, mark)
	}
	return crdt.MergeAt(l.Reading(), mark, maxAhead)
}

// ErasedBefore returns the reading before which the limit's buckets count as erased by e. For a
// short window, the result is one window earlier, because a step can lag the refill clock by that
// much, and usage after the erasure must still count. As a result, a bucket that was used in the
// same window as the erasure is discarded only if the node has it while the erasure is in progress.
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

// Steps reports whether the limit has a window shorter than a minute. Such a limit is enforced as a
// token bucket, so its Window field is NoWindow. Quota returns the configured window.
func (l *Limit) Steps() bool { return l.step != nil }

// Quota returns the configured window, including one shorter than a minute. It returns the zero
// Interval if the limit has no fixed window.
func (l *Limit) Quota() crdt.Interval {
	if l.step != nil {
		return l.step.window
	}
	return l.Interval()
}

// RefillRate returns the configured refill rate. It is zero for every kind of window, even those
// that use Rate internally.
func (l *Limit) RefillRate() crdt.Rate {
	if l.refillsPer() > 0 {
		return crdt.Rate{}
	}
	return l.Rate
}

// Step starts the short windows that are due.
func (f *InForce) Step(now time.Time) {
	for _, c := range f.steps {
		c.advance(now)
	}
}
