package crdt

import (
	"encoding/binary"
	"slices"
	"time"
)

// MaxLockoutSteps is the maximum number of durations (steps) in a limit's list of escalating lockouts.
const MaxLockoutSteps = 10

// stepMemory is how long a key's lockout count is remembered after its last lockout has ended.
const stepMemory = day

// Lockouts returns the durations of a key's first, second and further lockouts, or nil if the limit
// has no lockout.
func (d *Definition) Lockouts() []time.Duration {
	if d.Lockout == 0 {
		return nil
	}
	return append([]time.Duration{d.Lockout}, d.LockoutMore...)
}

// LockoutAfter returns the duration of a key's next lockout, given the number of its earlier
// lockouts. The last duration in the list repeats.
func (d *Definition) LockoutAfter(steps int) time.Duration {
	steps = min(steps, len(d.LockoutMore))
	if steps > 0 {
		return d.LockoutMore[steps-1]
	}
	return d.Lockout
}

// hasValidSteps reports whether LockoutMore is empty or a valid continuation of Lockout. The
// durations must not decrease, and each must be a whole number of milliseconds up to MaxLockout.
func (d *Definition) hasValidSteps() bool {
	if len(d.LockoutMore) == 0 {
		return true
	}
	invalid := func(step time.Duration) bool { return step > MaxLockout || step%time.Millisecond != 0 }
	return d.Lockout > 0 && len(d.LockoutMore) < MaxLockoutSteps && slices.IsSorted(d.Lockouts()) && !slices.ContainsFunc(d.LockoutMore, invalid)
}

// encodeDurations returns 8 bytes for each duration: its milliseconds, big-endian.
func encodeDurations(all []time.Duration) (v []byte) {
	for _, d := range all {
		v = binary.BigEndian.AppendUint64(v, uint64(d.Milliseconds()))
	}
	return v
}

func decodeDurations(v []byte) (all []time.Duration) {
	for ; len(v) >= 8; v = v[8:] {
		all = append(all, time.Duration(binary.BigEndian.Uint64(v))*time.Millisecond)
	}
	return all
}

// stepSlot counts the lockouts of a key, in the key's lockout bucket. Only limits with several
// lockout durations use it. P and N both hold
//
//	| epoch: 26 bits | count: 4 bits | until: 32 bits |
//
// so the slot does not affect the lockout, and merges by its maximum. Nodes that start a lockout
// from the same count write the same new count, so simultaneous lockouts count as one. A change
// that would lower the packed value increments the epoch, so that it still wins the merge.
var stepSlot = SlotID{Serial: 15}

const (
	untilBits, countBits = 32, 4

	maxStepUntil = 1<<untilBits - 1
	maxStepCount = 1<<countBits - 1
	maxStepEpoch = maxMilli >> (untilBits + countBits) // the epoch in stepSlot cannot grow beyond this, so then only the bucket's expiry lowers the count
)

// steps is the content of stepSlot.
type steps struct {
	epoch, count int64
	until        Instant // the reading at which count is forgotten; stored in seconds
}

func (b *Bucket) steps() steps {
	s, _ := b.Slot(stepSlot)
	return unpackSteps(s.P)
}

func unpackSteps(v int64) steps {
	return steps{v >> (untilBits + countBits), v >> untilBits & maxStepCount, Instant(v&maxStepUntil) * Instant(time.Second)}
}

func (s steps) pack() int64 {
	seconds := (time.Duration(s.until) + time.Second - 1) / time.Second
	return min(s.epoch, maxStepEpoch)<<(untilBits+countBits) | min(s.count, maxStepCount)<<untilBits | max(0, min(int64(seconds), maxStepUntil))
}

// raiseSteps stores s if its packed value exceeds the current one, and reports whether it did.
func (b *Bucket) raiseSteps(s steps, r Instant) bool {
	more := s.pack() - b.steps().pack()
	if more <= 0 {
		return false
	}
	b.Raise(stepSlot, more, more)
	b.Touched = max(b.Touched, min(r, b.Mark))
	return true
}

// Steps returns the key's lockout count at reading r, which is at most 15, and the time until that
// count is forgotten.
func (b *Bucket) Steps(r Instant) (count int, left time.Duration) {
	if s := b.steps(); s.count > 0 && r < s.until {
		return int(s.count), time.Duration(s.until - r)
	}
	return 0, 0
}

// AddStep counts a lockout of this length that starts at reading r.
func (b *Bucket) AddStep(r Instant, length time.Duration) {
	count, _ := b.Steps(r)
	b.SetSteps(r, count+1, length+stepMemory)
}

// SetSteps sets the lockout count, and reports whether the bucket changed. The parameter left is
// how long after the refill-clock reading r the count is forgotten. The bucket must have been
// advanced to r.
func (b *Bucket) SetSteps(r Instant, count int, left time.Duration) bool {
	was := b.steps()
	next := steps{was.epoch, int64(count), r + Instant(left)}
	if next.pack() < was.pack() {
		next.epoch++
	}
	return b.raiseSteps(next, r)
}

// ClearSteps resets the lockout count to zero, and reports whether the bucket changed. It keeps the
// count's expiry time, so that the bucket outlives any old copy that could bring the count back.
func (b *Bucket) ClearSteps(d *Definition, r Instant) bool {
	count, left := b.Steps(r)
	if count == 0 {
		return false
	}
	b.Advance(d, r)
	return b.SetSteps(r, 0, left)
}

// Unlock ends a lockout, and reports whether there was one. The lockout count is remembered for a
// day from r.
func (b *Bucket) Unlock(d *Definition, r Instant) bool {
	if !b.Reset(d, r) {
		return false
	}
	if count, _ := b.Steps(r); count > 0 {
		b.SetSteps(r, count, stepMemory)
	}
	return true
}

// HasSteps reports whether a lockout was ever counted in the bucket, even if it has been cleared or
// forgotten since.
func (b *Bucket) HasSteps() bool { return b.steps() != steps{} }
