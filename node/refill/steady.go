package refill

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

// Strict limits refill on a clock of their own, Steady. It runs at real time from the start of the node, also without a majority, so it has no missed
// time to make up after a partition. Such a jump would let a bucket be emptied twice in a moment. Steady never runs backward. It jumps forward only
// when another reading proves it to be behind: that of a peer, a store or a bucket, or the target of the refill clock for on_partition: quorum.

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

// raiseSteady advances Steady to the present, raises it to at least the given reading, and returns it. Caller holds mu.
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
// The downtime is measured by this machine's clock, so that all nodes of a cluster that was stopped arrive at the same reading. Otherwise each node
// that starts later could bring a higher reading, and make the leader's clock jump. The agreed time of day only caps the downtime, in case the
// machine's clock was set forward meanwhile.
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

// FollowSteady makes the refill clock for on_partition: quorum, which falls behind with every restart, catch up with Steady once all members are
// present. An erasure by an older release removes the buckets that were last used before a reading of that clock. If the clock lagged behind Steady,
// the erasure would miss the most recently used strict buckets.
func (r *Clock) FollowSteady() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.target[crdt.Quorum] = max(r.target[crdt.Quorum], r.steady.reading+crdt.Instant(r.ticked.Sub(r.steady.at)))
}
