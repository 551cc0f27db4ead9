package refill

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

// A bucket that fills within a few ticks needs readings between them, because the refill of one
// tick beyond its capacity would be lost. Unlike Reading, the methods here read the system clock.

// anchor is the readings at a time, from which they run on at constant speeds. It is immutable.
type anchor struct {
	at       time.Time
	readings crdt.Readings
	speeds   [crdt.Policies]float64
	local    crdt.Instant // see Clock.Local
}

// reading returns the reading of a policy's clock when some time has passed.
func (a *anchor) reading(p crdt.Policy, passed time.Duration) crdt.Instant {
	return a.readings[p] + crdt.Instant(float64(passed)*a.speeds[p])
}

// Interpolate returns Reading plus what the clock has run since its last tick.
func (r *Clock) Interpolate(p crdt.Policy) crdt.Instant {
	a := r.anchor.Load()
	if a == nil {
		return r.Reading(p)
	}
	return max(r.Reading(p), a.reading(p, min(time.Since(a.at), r.MaxInterpolation)))
}

// InterpolateLocal returns Local plus the time since the last tick.
func (r *Clock) InterpolateLocal() crdt.Instant {
	local, a := crdt.Instant(r.Local.Load()), r.anchor.Load()
	if a == nil {
		return local
	}
	return max(local, a.local+crdt.Instant(min(time.Since(a.at), r.MaxInterpolation)))
}

// SinceTick returns the time since the last tick, or 0 if the clock does not interpolate.
func (r *Clock) SinceTick() time.Duration {
	a := r.anchor.Load()
	if a == nil || r.MaxInterpolation == 0 {
		return 0
	}
	return time.Since(a.at)
}

// Overtake makes Interpolate go on from a peer's reading, if that is later. Headers keep the clocks
// only within two ticks of each other, and on a node that is behind, a bucket that a peer keeps
// using would never refill.
func (r *Clock) Overtake(p crdt.Policy, reading crdt.Instant) {
	a := r.anchor.Load()
	if a == nil {
		return
	}
	passed := min(time.Since(a.at), r.MaxInterpolation)
	if behind := min(reading, r.furthest(p)) - a.reading(p, passed); behind > 0 {
		next := *a
		next.readings[p] += behind
		r.anchor.CompareAndSwap(a, &next) // if this fails, the peer's next bucket does it
	}
}

// furthest limits how far an anchor is ahead of the ticks, so that neither peers nor changes of
// speed can add up to more refill than time has passed.
func (r *Clock) furthest(p crdt.Policy) crdt.Instant {
	return r.Reading(p) + crdt.Instant(r.MaxInterpolation)
}

// setAnchor ends a tick. Interpolate keeps its lead, so that it does not fall if the clock has
// slowed down. The caller holds mu.
func (r *Clock) setAnchor(now time.Time) {
	next := &anchor{at: now, readings: r.Readings(), speeds: r.Speeds(), local: crdt.Instant(r.Local.Load())}
	if a := r.anchor.Load(); a != nil {
		passed := min(now.Sub(a.at), r.MaxInterpolation)
		for p := range crdt.Policy(crdt.Policies) {
			next.readings[p] = max(next.readings[p], min(a.reading(p, passed), r.furthest(p)))
		}
	}
	r.anchor.Store(next)
}
