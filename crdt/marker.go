package crdt

// Marker identifies a slot in a quota's bucket that records which webhook events have been
// delivered. The slot has writer 0 and equal P and N, so it does not affect the usage, and merges by
// its maximum.
//
// Marker values only grow. To clear them, a reset starts a new epoch, whose number is stored in the
// high bits of the value.
type Marker uint32

// The markers. Their values are slot serials.
const (
	// markedReset holds the time (see EpochAt) at which the markers' latest epoch started. The
	// other markers have no room for a time, so they store an epoch number instead.
	markedReset Marker = 11 + iota

	MarkWarned    // epoch<<markBits | the highest threshold that a warning was sent for; with WarnBelow, the capacity at the warning
	MarkExhausted // epoch<<markBits | the highest capacity for which a quota.exhausted event was sent
	MarkClosed    // the window end that a quota.closed event reported; not a flag, because a config edit can extend a closed window

	MarkBought Marker = 24 // epoch<<markBits | with WarnBelow, the sum of top-ups at the last warning, so that a new top-up allows another
)

const (
	markBits = 42

	// MaxMark is the largest value of a marker.
	MaxMark = 1<<markBits - 1

	// maxEpoch keeps marker values within the range that decoders accept. Once a window has had
	// this many resets with events in between, further resets no longer clear the markers.
	maxEpoch = maxMilli >> markBits
)

func (m Marker) slot() SlotID { return SlotID{Serial: uint32(m)} }

// lastEpoch holds the time, in Unix milliseconds, of the last reset that kept the open
// reservations. Such a reset does not set LastReset.
var lastEpoch = SlotID{Serial: 23}

// EpochAt returns when the markers were last cleared by NoteReset or StartEpoch, in Unix
// milliseconds, or 0 if they never were.
func (b *Bucket) EpochAt() int64 { return max(b.ResetAt(), b.timeOf(lastEpoch)) }

// StartEpoch clears the markers as a reset does, and changes nothing else.
func (b *Bucket) StartEpoch(at int64) { b.noteTime(lastEpoch, max(at, b.EpochAt()+1)) }

// Marked returns the highest value that SetMark has recorded, or 0. A reset clears all markers but
// MarkClosed.
func (b *Bucket) Marked(m Marker) int64 {
	value := b.marker(m)
	switch {
	case m == MarkClosed:
		return value
	case b.marker(markedReset) < b.EpochAt() || value>>markBits < b.markEpoch():
		return 0
	default:
		return value & MaxMark
	}
}

// SetMark raises a marker to value, which must be at most MaxMark. It does not update Touched, so
// an earlier erasure of the customer still applies to the bucket.
func (b *Bucket) SetMark(m Marker, value int64) {
	if m != MarkClosed {
		epoch := b.markEpoch()
		if b.marker(markedReset) < b.EpochAt() {
			b.raiseMarker(markedReset, b.EpochAt())
			epoch = min(epoch+1, maxEpoch)
		}
		value |= epoch << markBits
	}
	b.raiseMarker(m, value)
}

func (b *Bucket) markEpoch() int64 {
	return max(b.marker(MarkWarned), b.marker(MarkExhausted)) >> markBits
}

func (b *Bucket) marker(m Marker) int64 {
	s, _ := b.Slot(m.slot())
	return s.P
}

func (b *Bucket) raiseMarker(m Marker, to int64) {
	if more := to - b.marker(m); more > 0 {
		b.Raise(m.slot(), more, more)
	}
}
