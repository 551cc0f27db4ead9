package limit

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/refill"
)

// The refill clock counts a downtime late, and errs on the short side. That costs a token bucket a second, but would cost a short window a whole
// reset. So a starting node continues from the last window of its previous run, with one step for each window that has started since.

// stepAnchor ties a step to the time of day. The zero value is no anchor.
type stepAnchor struct {
	Start   int64 `json:"start"`   // of a window, in Unix seconds
	Step    int64 `json:"step"`    // that the clock showed in it
	Reading int64 `json:"reading"` // of the refill clock at Start
}

const (
	stepJitter   = int64(250 * time.Millisecond) // by which the readings of nodes differ
	stopLag      = int64(time.Second)            // by which the refill clock of a stopping node falls behind
	maxAnchorAge = 30 * 24 * 60 * 60             // in seconds; the refill clock counts no longer downtime
)

// at returns the anchor of a later window, had the clock run without a pause. It returns false if that is unknown.
func (a stepAnchor) at(start time.Time) (stepAnchor, bool) {
	age := start.Unix() - a.Start
	passed := age * int64(time.Second)
	return stepAnchor{start.Unix(), a.Step + passed, a.Reading + passed}, age >= 0 && age <= maxAnchorAge
}

// name identifies the clock in the clock file.
func (c *stepClock) name() string {
	for p := range crdt.Policy(crdt.Policies) {
		if c.refill == &c.clocks.Shown[p] {
			return fmt.Sprint(c.window.Length(), " ", p)
		}
	}
	return fmt.Sprint(c.window.Length(), " strict")
}

// SaveSteps returns what RestoreSteps needs, or nil if there are no short windows. It is for use within this module.
func SaveSteps(f *InForce) json.RawMessage {
	if len(f.steps) == 0 {
		return nil
	}
	anchors := map[string]stepAnchor{}
	for _, c := range f.steps {
		c.mu.Lock()
		anchors[c.name()] = c.anchor
		c.mu.Unlock()
	}
	saved, _ := json.Marshal(anchors) // integers cannot fail
	return saved
}

// RestoreSteps gives the short windows of a starting node the result of SaveSteps in its previous run. It is for use within this module.
func RestoreSteps(f *InForce, saved json.RawMessage) {
	var anchors map[string]stepAnchor
	if json.Unmarshal(saved, &anchors) != nil {
		return // there is none, and InferStep takes over
	}
	for _, c := range f.steps {
		c.mu.Lock()
		c.anchor = anchors[c.name()]
		c.fromFile = c.anchor != stepAnchor{}
		c.shown.Store(max(c.shown.Load(), c.anchor.Step))
		c.mu.Unlock()
	}
}

// InferStep replaces RestoreSteps on a new disk and after an upgrade. mark is that of a bucket which was stored at a time and at these readings.
// It is for use within this module.
func InferStep(l *Limit, mark crdt.Instant, stored time.Time, readings crdt.Readings) {
	c := l.step
	if c == nil {
		return
	}
	start, _ := c.window.Around(stored, time.UTC)
	a := stepAnchor{start.Unix(), int64(mark), int64(readings[l.Policy]) - int64(stored.Sub(start))}
	length, lead := int64(c.window.Length()), a.Step-a.Reading
	if a.Step%length != 0 || lead < -stepJitter || lead > length*3/2+2*stopLag {
		return // the mark is from an earlier window or another definition
	}
	a.Reading += min(max(0, lead-length+stepJitter/2), stopLag) // so that it rounds up to the mark
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.resumed && !c.fromFile && (a.Start > c.anchor.Start || a.Start == c.anchor.Start && a.Step > c.anchor.Step) {
		c.anchor = a
	}
}

// ResumeSteps counts the windows that have started since the previous run. Call it with each tick, once the node knows the time, its stored
// buckets and its peers' clocks. It is for use within this module.
func ResumeSteps(f *InForce, now time.Time) {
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
		// Later steps follow the refill clock, and so do peers without an anchor.
		if !refill.CatchUp(c.clocks, c.refill, crdt.Instant(exact.Reading)+crdt.Instant(now.Sub(start))) {
			return
		}
		due = exact
	}
	c.resumed = true
	c.show(due, end)
}
