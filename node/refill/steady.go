package refill

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

// Strict limits refill on a clock of their own, Steady. It runs at real time, so it never has to catch up: a jump would refill a bucket twice in
// a moment. The coordinator starts it, and the other nodes follow the coordinator. Until then it stands at 0, and refills nothing.

// steady is the reading of that clock at a time. The zero value does not run.
type steady struct {
	reading crdt.Instant
	at      time.Time
}

// SteadyNow brings Steady up to this moment, and returns it.
func (r *Clock) SteadyNow() crdt.Instant {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.showSteady()
}

// showSteady is SteadyNow. Caller holds mu.
func (r *Clock) showSteady() crdt.Instant {
	if r.steady.at.IsZero() {
		return 0
	}
	now := r.steady.reading + crdt.Instant(time.Since(r.steady.at))
	if !r.Paused.Load() {
		r.Steady.Store(int64(now))
	}
	return now
}

// SetSteady makes Steady continue from a peer's reading, which may be behind this node's.
func (r *Clock) SetSteady(reading crdt.Instant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.steady = steady{reading, time.Now()}
	r.showSteady()
}

// StartSteady starts Steady if no peer has done so, at the time that the cluster has run or been stopped for. now is the time of day.
func (r *Clock) StartSteady(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.steady.at.IsZero() {
		return
	}
	r.steady = steady{r.target[crdt.Quorum], time.Now()}
	if !r.saved.at.IsZero() {
		r.steady.reading = max(r.steady.reading, r.saved.reading[crdt.Quorum]+r.away(now))
	}
	r.showSteady()
}
