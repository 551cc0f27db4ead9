package store

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// Nodes must agree on the step of a short window before a key is used; see limit.Limit.DoubtfulStep.
// In a batch, a step has the form of an empty bucket with the key stepKey. Its Gen is the end of
// the window, and its Mark is the reading. It is never kept.

const (
	stepKey   = "\xff\xff\xfe" // like limit.LossKey, it is the key of no request
	stepsItem = 1 << localBits // no bucket has the position 0

	// stepsEvery is how often a step is repeated, because a peer can start or return at any time.
	stepsEvery = 200 * time.Millisecond
)

// hasStepsDue reports whether the present Drain has to send steps.
func (c *Collection) hasStepsDue() bool {
	if c.sender.drainedAt-c.sender.stepsAt < stepsEvery {
		return false
	}
	c.sender.stepsAt = c.sender.drainedAt
	return slices.ContainsFunc(c.store.InForce().All, func(l *Limit) bool {
		_, isDoubtful := l.DoubtfulStep()
		return isDoubtful
	})
}

// addSteps packs the doubtful steps for a peer of a gossip version. What does not fit into the
// batch is left to the next repetition.
func (c *Collection) addSteps(max, version int) {
	if !peerapi.Supports(gossip.Member{Version: version}, peerapi.StepsSince) {
		return
	}
	type clock struct {
		window crdt.Interval
		policy crdt.Policy
	}
	var sent []clock // limits with the same clock share their step
	for _, l := range c.store.InForce().All {
		step, isDoubtful := l.DoubtfulStep()
		if id := (clock{l.Quota(), l.Policy}); isDoubtful && !slices.Contains(sent, id) {
			sent = append(sent, id)
			b := crdt.NewBucket(step.Reading)
			b.Gen = step.End
			c.packer.Add(&l.Definition, stepKey, &b, step.Reading, max)
		}
	}
}

func stepOf(in *crdt.Entry) limit.Step {
	return limit.Step{Reading: in.Bucket.Mark, End: in.Bucket.Gen}
}
