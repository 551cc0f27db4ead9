package refill

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/clock/steady"
)

// Strict limits refill on a clock of their own, Steady; see package steady. This file gives that
// clock its estimate at a start, and keeps the clock of on_partition: quorum in step with it.

// maxSteady is the highest reading that Steady accepts. It leaves room for the clock to keep
// running without overflowing.
const maxSteady = maxReading / 2

// SteadyClock returns the clock that moves Steady.
func (r *Clock) SteadyClock() *steady.Clock { return r.steady }

// pastReading is the reading of a clock at a past time. The zero value means that there is none.
type pastReading struct {
	reading crdt.Instant
	at      time.Time
}

// SteadyNow brings Steady up to this moment, and returns it.
func (r *Clock) SteadyNow() crdt.Instant {
	reading, _ := r.steady.Now()
	return reading
}

// SetSteady raises Steady to a reading that the cluster's clock has had, such as that of a bucket.
func (r *Clock) SetSteady(reading crdt.Instant) { r.steady.Raise(reading) }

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
		r.steady.Estimate(was.reading + crdt.Instant(away))
	}
	if was := r.stored; !was.at.IsZero() {
		r.steady.Estimate(was.reading + awaySince(was.at, now))
	}
	r.stopped, r.stored = pastReading{}, pastReading{}
}

// noteStored records a reading of the quorum clock from a disk or a store, for StartSteady. The
// caller holds mu.
func (r *Clock) noteStored(reading crdt.Instant, at time.Time) {
	r.steady.Estimate(reading)
	r.stored.reading = max(r.stored.reading, reading)
	if at.After(r.stored.at) {
		r.stored.at = at
	}
}

// FollowSteady makes the refill clock for on_partition: quorum, which falls behind with every
// restart, catch up with Steady once all members are present. A stored erasure without a reading of Steady
// removes the buckets that were last used before a reading of that clock. If the clock lagged
// behind Steady, the erasure would miss the most recently used strict buckets.
func (r *Clock) FollowSteady() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.target[crdt.Quorum] = max(r.target[crdt.Quorum], r.SteadyNow()-crdt.Instant(time.Since(r.ticked)))
}

// catchUpWithTarget makes the clocks jump to their targets. The quorum clock does not pass a running
// Steady: erasures and limits that become strict bring its readings to strict buckets, so Steady
// would have to follow. The caller holds mu.
func (r *Clock) catchUpWithTarget() {
	if limit, running := r.steady.Now(); running {
		r.target[crdt.Quorum] = max(r.reading[crdt.Quorum], min(r.target[crdt.Quorum], limit))
	}
	r.reading = r.target
}
