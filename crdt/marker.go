package crdt

// Marker names a note in a quota's bucket that records which webhook events have been delivered. Its slot has writer 0, and P and N are equal. So
// it adds nothing to the usage and merges by its maximum, and older nodes pass it on.
type Marker uint32

// The markers. Their values are slot serials.
const (
	// markedReset holds the EpochAt to which the latest epoch belongs. It has no room in the other slots, which number their epochs instead.
	markedReset Marker = 11 + iota

	MarkWarned    // epoch<<markBits | the highest warning threshold, or with WarnBelow the highest capacity that ran low
	MarkExhausted // epoch<<markBits | the highest capacity that was used up
	MarkClosed    // the end of the window. A config edit can extend a window that has closed

	MarkBought Marker = 24 // epoch<<markBits | with WarnBelow, the highest sum of top-ups that ran low. It is set after MarkWarned
)

const (
	markBits = 42

	// MaxMark is the largest value of a marker.
	MaxMark = 1<<markBits - 1

	// maxEpoch keeps the slots within the bounds of decoders. After that many resets with events in one window, resets no longer clear the markers.
	maxEpoch = maxMilli >> markBits
)

func (m Marker) slot() SlotID { return SlotID{Serial: uint32(m)} }

// lastEpoch is a note with the Unix millisecond of the last reset that kept the open reservations, and so has not set LastReset.
var lastEpoch = SlotID{Serial: 23}

// EpochAt returns the time of the last reset of either kind, in Unix milliseconds, or 0.
func (b *Bucket) EpochAt() int64 { return max(b.ResetAt(), b.timeOf(lastEpoch)) }

// StartEpoch clears the markers as a reset does, and changes nothing else.
func (b *Bucket) StartEpoch(at int64) { b.noteTime(lastEpoch, max(at, b.EpochAt()+1)) }

// Marked returns the highest value that SetMark has recorded, or 0. A reset clears all markers but MarkClosed.
func (b *Bucket) Marked(m Marker) int64 {
	switch value := b.marker(m); {
	case m == MarkClosed:
		return value
	case b.marker(markedReset) < b.EpochAt() || value>>markBits < b.markEpoch():
		return 0
	default:
		return value & MaxMark
	}
}

// SetMark raises a marker to a value of at most MaxMark. It does not count as a use of the bucket, so an erasure still covers it.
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
