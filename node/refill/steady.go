package refill

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

// Strict limits refill on a clock of their own, Steady. It runs at real time from the start of the node, also without a majority, so it never
// has to catch up: a jump would refill a bucket twice in a moment. It never runs backward. It only moves forward to a reading that proves it to be
// behind: that of a peer, a store, a bucket, or the time that the quorum clock will catch up with.

// maxSteady is the highest reading that Steady accepts. It leaves room for the clock to keep running without overflowing.
const maxSteady = maxReading / 2

// steady records the reading of the Steady clock at a point in time. The zero value means that the clock has not started.
type steady struct {
	reading crdt.Instant
	at      time.Time
}

// SteadyNow brings Steady up to this moment, and returns it.
func (r *Clock) SteadyNow() crdt.Instant {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.raiseSteady(0)
}

// raiseSteady advances Steady to the present, raises it to least if it is lower, and returns it. Caller holds mu.
func (r *Clock) raiseSteady(least crdt.Instant) crdt.Instant {
	now := time.Now()
	reading := r.steady.reading + crdt.Instant(now.Sub(r.steady.at))
	if r.steady.at.IsZero() {
		reading, r.steady.at = 0, now
	}
	if least > reading && least <= maxSteady {
		reading, r.steady = least, steady{least, now}
	}
	if !r.Paused.Load() {
		r.Steady.Store(int64(reading))
	}
	return reading
}

// SetSteady raises Steady to reading, unless it is already past that.
func (r *Clock) SetSteady(reading crdt.Instant) {
	if int64(reading) <= r.Steady.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.raiseSteady(reading)
}

// StartSteady makes Steady count the time for which this node was stopped. now is the time of day on which the nodes agree.
//
// The stop is measured by this machine's clock, so that all nodes of a cluster that was stopped arrive at the same reading. Otherwise
// each later one could make the coordinator's clock jump. The agreed time only guards against a clock that was set meanwhile.
func (r *Clock) StartSteady(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if was := r.stopped; !was.at.IsZero() {
		away := min(time.Since(was.at), now.Sub(r.stoppedAt)+clocksDiffer, maxAway)
		r.raiseSteady(was.reading + crdt.Instant(away))
		r.stopped = steady{}
	}
	if !r.saved.at.IsZero() {
		r.raiseSteady(r.saved.reading[crdt.Quorum] + r.away(now))
	}
}

// FollowSteady makes the quorum clock catch up with Steady once all members are present. The quorum clock falls behind with every restart. An erasure
// by an older release carries only a reading of the quorum clock, so without catching up it would miss the most recently used strict buckets.
func (r *Clock) FollowSteady() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.target[crdt.Quorum] = max(r.target[crdt.Quorum], r.steady.reading+crdt.Instant(r.ticked.Sub(r.steady.at)))
}
