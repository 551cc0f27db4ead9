package refill

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

// Strict limits refill on a clock of their own, Steady. It runs at real time, also without a
// majority, because any jump would let a bucket be emptied twice in a moment.
//
// A starting node only has an estimate of it, from its disk, its stores, its wall clock and the
// ordinary clock. It tells nobody that estimate, and drops it when it hears the cluster's clock. The
// estimate becomes the cluster's clock only if the node has to decide before then, as the first
// leader after a downtime does. So no node's arrival advances a running clock.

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

// estimateSteady raises Steady to an estimate, unless this node has joined the cluster's clock.
// Caller holds mu.
func (r *Clock) estimateSteady(least crdt.Instant) {
	if r.joined {
		least = 0
	}
	r.raiseSteady(least)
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

// SetSteady raises Steady to a reading that the cluster's clock has had, such as that of a bucket.
func (r *Clock) SetSteady(reading crdt.Instant) {
	if int64(reading) <= r.proven.Load() || reading > maxSteady {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.proven.Store(max(r.proven.Load(), int64(reading)))
	r.raiseSteady(reading)
}

// JoinSteady takes in the present reading of the cluster's clock. The first one replaces this node's
// estimate. A reading of 0 is ignored. JoinSteady is for use within this module.
func JoinSteady(r *Clock, reading crdt.Instant) {
	if reading <= 0 || reading > maxSteady {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.joined {
		r.joined = true
		r.stopped = steady{}
		r.steady = steady{crdt.Instant(r.proven.Load()), time.Now()}
	}
	r.raiseSteady(reading)
}

// LeadSteady makes this node's estimate the cluster's clock, unless the node has joined that. Call it
// before changing a strict bucket. now is as for StartSteady. It is for use within this module.
func LeadSteady(r *Clock, now time.Time) {
	r.StartSteady(now)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.joined = true
}

// SharedSteady returns the reading that peers may be told, and whether it is that of the cluster's
// running clock. Otherwise it is only a past reading, or 0. It is for use within this module.
func SharedSteady(r *Clock) (_ crdt.Instant, running bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.joined {
		return crdt.Instant(r.proven.Load()), false
	}
	return r.raiseSteady(0), true
}

// StartSteady adds the time for which this node was stopped to its estimate of Steady. now is the time
// of day on which the nodes agree.
//
// The downtime is measured by this machine's clock. The agreed time of day only caps it, in case the
// machine's clock was set forward meanwhile.
func (r *Clock) StartSteady(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if was := r.stopped; !was.at.IsZero() {
		away := min(time.Since(was.at), now.Sub(r.stoppedAt)+clocksDiffer, maxAway)
		r.estimateSteady(was.reading + crdt.Instant(away))
		r.stopped = steady{}
	}
	if !r.saved.at.IsZero() {
		r.estimateSteady(r.saved.reading[crdt.Quorum] + r.away(now))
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
