package limit

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// A short window (one under a minute) resets each time its stepClock takes a step, and that clock
// follows the refill clock. After a restart, the refill clock adds the downtime late, and
// underestimates it. A token bucket loses about a second of refill that way, but a short window
// would lose a whole reset. So a starting node continues from the last window of its previous run,
// and adds one step for each window that has started since.

// stepAnchor relates a step of a stepClock to wall-clock time. The zero value means that there is
// no anchor.
type stepAnchor struct {
	Start   int64 `json:"start"`   // the start of a window, in Unix seconds
	Step    int64 `json:"step"`    // the step during that window, in nanoseconds
	Reading int64 `json:"reading"` // the reading of the refill clock at Start
}

const (
	stepJitter   = int64(250 * time.Millisecond) // how much the refill clocks of nodes may differ
	stopLag      = int64(time.Second)            // how far the refill clock of a stopping node may fall behind
	maxAnchorAge = 30 * 24 * 60 * 60             // in seconds; the longest downtime that the refill clock accounts for
)

// at extrapolates the anchor to the window that begins at start, assuming that the clock ran
// without a pause. It returns false if start is before the anchor, or more than maxAnchorAge after it.
func (a stepAnchor) at(start time.Time) (stepAnchor, bool) {
	age := start.Unix() - a.Start
	passed := age * int64(time.Second)
	return stepAnchor{start.Unix(), a.Step + passed, a.Reading + passed}, age >= 0 && age <= maxAnchorAge
}

// name returns the key under which the clock's anchor is saved in the node's clock file.
func (c *stepClock) name() string {
	for p := range crdt.Policy(crdt.Policies) {
		if c.refill == &c.clocks.Shown[p] {
			return fmt.Sprint(c.window.Length(), " ", p)
		}
	}
	return fmt.Sprint(c.window.Length(), " strict")
}

// SaveSteps encodes the anchors of all short windows of this run for RestoreSteps. It returns nil
// if there were none.
func (f *InForce) SaveSteps() json.RawMessage {
	if len(f.steps) == 0 {
		return nil
	}
	anchors := map[string]stepAnchor{}
	for _, c := range f.steps {
		c.mu.Lock()
		anchors[c.name()] = c.anchor
		c.mu.Unlock()
	}
	saved, _ := json.Marshal(anchors) // encoding integers cannot fail
	return saved
}

// RestoreSteps loads the anchors that SaveSteps encoded in the node's previous run.
func RestoreSteps(f *InForce, saved json.RawMessage) {
	var anchors map[string]stepAnchor
	if json.Unmarshal(saved, &anchors) != nil {
		return // nothing valid was saved, so InferStep will derive the anchors
	}
	for _, c := range f.steps {
		c.mu.Lock()
		c.anchor = anchors[c.name()]
		c.fromFile = c.anchor != stepAnchor{}
		c.shown.Store(max(c.shown.Load(), c.anchor.Step))
		c.mu.Unlock()
	}
}

// InferStep derives the stepAnchor of a short window from a stored bucket, for when RestoreSteps
// has none, as on a new disk or after an upgrade. The parameter mark is the step up to which the
// bucket was refilled (Bucket.Mark). The parameters stored and readings are the wall-clock time and
// the refill-clock readings at which the bucket was stored.
func (l *Limit) InferStep(mark crdt.Instant, stored time.Time, readings crdt.Readings) {
	c := l.step
	if c == nil {
		return
	}
	start, _ := c.window.Around(stored, time.UTC)
	a := stepAnchor{start.Unix(), int64(mark), int64(readings[l.Policy]) - int64(stored.Sub(start))}
	length := int64(c.window.Length())
	lead := a.Step - a.Reading
	if a.Step%length != 0 || lead < -stepJitter || lead > length*3/2+2*stopLag {
		return // the bucket was last refilled in an earlier window, or under other settings
	}
	a.Reading += min(max(0, lead-length+stepJitter/2), stopLag) // so that Reading rounds up to the bucket's step
	c.mu.Lock()
	defer c.mu.Unlock()
	isNewer := a.Start > c.anchor.Start || a.Start == c.anchor.Start && a.Step > c.anchor.Step
	if !c.resumed && !c.fromFile && isNewer {
		c.anchor = a
	}
}

// ResumeSteps advances each step clock by the windows that have started since the node's previous
// run. Call it on every tick once the node knows the time, its stored buckets and its peers'
// clocks.
func (f *InForce) ResumeSteps(now time.Time) {
	for _, c := range f.steps {
		c.resume(now)
	}
}

func (c *stepClock) resume(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.resumed {
		return
	}
	start, end := c.window.Around(now, time.UTC)
	due := c.due(now, start)
	if exact, ok := c.anchor.at(start); ok && due.Step < exact.Step {
		// Move the refill clock forward too, because later steps are computed from it, as are the
		// steps of peers that have no anchor.
		if !refill.CatchUp(c.clocks, c.refill, crdt.Instant(exact.Reading)+crdt.Instant(now.Sub(start))) {
			return
		}
		due = exact
	}
	c.resumed = true
	c.show(due, end)
}
