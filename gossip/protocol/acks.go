package protocol

import (
	"encoding/binary"
	"slices"
	"time"
)

const (
	maxInFlight = 1024 // frames to one peer that may wait for an acknowledgement
	maxMissing  = 64   // gaps that one acknowledgement can list
)

// acks are selective acknowledgements of one peer's frames: all from floor to newest arrived,
// except the missing ones.
//
//	delay ns, newest, newest−floor, n × newest−missing      (n first, then the oldest first)
type acks struct {
	delay         time.Duration // between the arrival of the newest frame and the sending of these acks
	newest, floor uint64        // range of sequence numbers covered; newest is 0 until a frame has arrived
	missing       []uint64      // ascending
}

// add records that a frame arrived.
func (a *acks) add(seq uint64) {
	if seq <= a.newest {
		if i, ok := slices.BinarySearch(a.missing, seq); ok {
			a.missing = slices.Delete(a.missing, i, i+1)
		}
		return
	}
	if a.newest == 0 || seq-a.newest > maxMissing {
		a.floor, a.missing = seq, nil
	} else {
		for s := a.newest + 1; s < seq; s++ {
			a.missing = append(a.missing, s)
		}
	}
	a.newest = seq
	a.trim()
}

// remove withdraws the acknowledgement of a frame, so that its items are sent again.
func (a *acks) remove(seq uint64) {
	if i, missing := slices.BinarySearch(a.missing, seq); !missing && a.has(seq) {
		a.missing = slices.Insert(a.missing, i, seq)
		a.trim()
	}
}

// trim raises the floor as far as the limits require. Frames below it count as missing.
func (a *acks) trim() {
	a.floor = max(a.floor, a.newest-min(a.newest, maxInFlight))
	if n := len(a.missing); n > maxMissing {
		a.floor = max(a.floor, a.missing[n-maxMissing-1]+1)
	}
	i, _ := slices.BinarySearch(a.missing, a.floor)
	a.missing = a.missing[i:]
}

func (a *acks) has(seq uint64) bool {
	_, missing := slices.BinarySearch(a.missing, seq)
	return a.floor <= seq && seq <= a.newest && !missing
}

func appendAcks(b []byte, a *acks) []byte {
	b = binary.AppendUvarint(b, uint64(a.delay))
	b = binary.AppendUvarint(b, a.newest)
	b = binary.AppendUvarint(b, a.newest-a.floor)
	b = binary.AppendUvarint(b, uint64(len(a.missing)))
	for _, m := range a.missing {
		b = binary.AppendUvarint(b, a.newest-m)
	}
	return b
}

func (r *reader) acks() acks {
	a := acks{delay: time.Duration(r.Uint()), newest: r.Uint()}
	a.floor = a.newest - r.Uint()
	r.Require(a.delay >= 0 && a.floor <= a.newest)
	for range r.CountUpTo(maxMissing) {
		m := a.newest - r.Uint()
		if m > a.newest || m < a.floor || len(a.missing) > 0 && m <= a.missing[len(a.missing)-1] {
			r.Require(false)
			return a
		}
		a.missing = append(a.missing, m)
	}
	return a
}
